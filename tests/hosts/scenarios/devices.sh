# SPDX-License-Identifier: Apache-2.0
# shellcheck shell=bash
# shellcheck disable=SC2016 # scripts for a guest's shell
# What two Linux guests on two hosts make of their devices. All is asked for on the third host.

boot() {
    guest_create n3 2 --memory 256M --memory-max 512M
    guest_create n3 3
    guest_start n1 2
    guest_start n2 3
    expect_equal "processors" "$(in_guest 2 nproc)" 1
}

fio_verifies() { # format
    local image=$VOLUME/data.$1
    if [ "$1" = raw ]; then on n3 truncate --size 32M "$image"; else on n3 lunvhd create "$image" 32M; fi
    machine n3 attach 2 --disk "$image"
    wait_until 120 "the guest to find the disk" in_guest 2 'test -b /dev/vdb'
    in_guest 2 'fio --max-jobs=4 --name=verify --filename=/dev/vdb --direct=1 --ioengine=libaio --iodepth=8 --rw=randwrite
        --bsrange=4k-128k --io_size=8M --verify=crc32c --verify_fatal=1 --end_fsync=1' | grep 'err= 0'
    machine n3 detach 2 --disk "$image"
    in_guest 2 'test ! -e /dev/vdb'
    [ "$1" = raw ] || on n3 lunvhd check "$image"
}

available_mib() { in_guest 2 "free -m | awk '/Mem/ { print \$7 }'"; }
has_mib() { test "$(available_mib)" "$@"; }

ask_keeper() {
    on n1 sh -c 'echo "$1" | socat -t 5 - UNIX-CONNECT:"$(echo /run/lunvm/guest2-*/control)"' sh \
        "{\"execute\": \"qmp_capabilities\"} $1"
}
balloon_to() { ask_keeper "{\"execute\": \"balloon\", \"arguments\": {\"value\": $(($1 << 20))}}" > /dev/null; }
lends_nothing() { ask_keeper '{"execute": "query-balloon"}' | grep "\"actual\":$((256 << 20))"; }

memory_goes_and_comes() {
    local before
    before=$(available_mib)
    balloon_to 192
    wait_until 120 "the guest to lend 64 MiB" has_mib -lt $((before - 48))
    balloon_to 384
    wait_until 120 "the guest to have 128 MiB more" has_mib -gt $((before + 96))
}

agent_freezes() {
    machine n3 addresses 2 | grep 10.77.1.102
    machine n3 freeze 2
    in_guest 2 'touch /data/late > /dev/null 2>&1 & echo $! > /toucher'
    wait_until 60 "a writer to wait" in_guest 2 'grep -q rwsem "/proc/$(cat /toucher)/wchan"'
    machine n3 thaw 2
    wait_until 60 "the writer to go on" in_guest 2 'test -e /data/late'
}

console_answers() {
    on n3 sh -c 'echo "echo \$((6 * 7)) it is" | lunvm console "$1/guest2"' sh "$VOLUME" > /dev/null
    wait_until 60 "the guest's answer" on n3 sh -c 'lunvm console "$1/guest2" | grep "^42 it is"' sh "$VOLUME"
}

is_saved_with_all_that() {
    guest_writes 2
    machine n3 save 2 --downtime 1000
    machine n3 restore 2
    guest_goes_on 2
    machine n1 addresses 2 | grep 10.77.1.102
    guest_kept_its_promises 2
}

shared_mib() { on n1 awk '/^Shmem:/ { print int($2 / 1024) }' /proc/meminfo; }
has_at_most() { [ "$(shared_mib)" -le "$1" ]; }

# Its cache goes, and comes back when the node has more again.
is_balanced() {
    local before
    in_guest 2 'exec 3< /dev/vda; cat <&3 > /dev/null'
    before=$(shared_mib)
    on n1 sh -c 'lunvm balance --pool 160M > /dev/console 2>&1 & echo $! > /run/balance'
    wait_until 180 "the host to have its memory back" has_at_most $((before - 50))
    on n1 sh -c 'kill "$(cat /run/balance)"; lunvm balance > /dev/console 2>&1 & echo $! > /run/balance'
    wait_until 120 "the guest to have all again" lends_nothing
    on n1 sh -c 'kill "$(cat /run/balance)"'
    in_guest 2 '! dmesg | grep "Out of memory"'
}

# Debian's cloud kernel has no driver that would tell: we look at the number, which stands among its ACPI tables.
acpi_sum() {
    on n1 sh -c 'memory=$(find $(pgrep lunvm | sed "s,.*,/proc/&/fd,") -lname "*guest memory*" -print -quit);
        dd if="${memory:?no process of lunvm has guest memory}" bs=64k skip=14 count=1 status=none | cksum' | grep " 65536$"
}
is_not_of() { acpi_sum | grep -v "$1"; }

goes_back() {
    local generation
    machine n3 "snapshot create" 2 frozen | grep "with the guest's file systems frozen"
    on n3 dumpe2fs -h "$VOLUME/guest2/.snapshots/frozen/disk0.raw" | grep "^Filesystem features" | grep -v needs_recovery
    in_guest 2 'echo before | tee /in-memory > /data/on-disk'
    machine n3 "snapshot create" 2 running --memory --downtime 1000
    in_guest 2 'echo after | tee /in-memory > /data/on-disk; sync'
    generation=$(acpi_sum)
    machine n3 stop 2 --force
    machine n1 "snapshot revert" 2 running
    expect_equal "what it has" "$(in_guest 2 'sync; echo 3 > /proc/sys/vm/drop_caches; cat /in-memory /data/on-disk | xargs')" "before before"
    wait_until 60 "the guest to know" is_not_of "$generation"
    in_guest 2 '! dmesg | grep "ACPI.*Error"'
}

disk_moves() {
    machine n2 move-storage 2 "$VOLUME/guest2" --format vhdx
    guest_goes_on 2
    guest_kept_its_promises 2
}

step "two guests boot" boot
step "they reach each other" in_guest 2 'ping -c 3 -W 30 -s 8000 10.77.1.103 | grep " 0% packet loss"'
step "one is switched off" machine n3 stop 3 --force
for format in raw vhd vhdx; do
    step "a disk comes, fio verifies it, it goes: $format" fio_verifies "$format"
done
step "a node that has less takes the guest's cache" is_balanced
step "the balloon takes memory, and virtio-mem brings more" memory_goes_and_comes
step "QEMU's guest agent tells addresses, and freezes" agent_freezes
step "the console, from another host" console_answers
step "snapshots: frozen by the agent; with memory, and VMGENID tells of the revert" goes_back
step "it is saved, and goes on elsewhere with its connection and its agent" is_saved_with_all_that
step "the disk that it writes to becomes a VHDX" disk_moves
step "the other one is switched off" machine n3 stop 2 --force
