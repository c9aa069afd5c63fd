# SPDX-License-Identifier: Apache-2.0
# shellcheck shell=bash
# shellcheck disable=SC2016 # scripts for other shells
# The devices of a fault-tolerant guest with two vCPUs and KVM's dirty rings, and what can be done to it. It needs two hosts, and is the last
# scenario of its run, because both lose power.
. "$REPOSITORY/tests/hosts/tolerance.sh"
. "$REPOSITORY/tests/vm/modules.sh"

ALL_DEVICES="agent ahci e1000 serial virtio-blk virtio-net vsock"
HOLD_SECONDS=6

# The usual guest, for the hosts' kernel, which has all drivers. A second archive replaces its modules.
build_initramfs() {
    local root=$RUN_DIR/root
    mkdir -p "$root"/{bin,modules}
    put_modules "$BUILD/machine/kernel/modules" "$root/modules" virtio_{pci,blk,net,console} ahci sd_mod e1000 vmw_vsock_virtio_transport
    gcc -static -O2 -o "$root/bin/guest_vsock" "$REPOSITORY/tests/vm/guest_vsock.c"
    cp "$REPOSITORY/tests/hosts/speak" "$root/bin"
    (cat "$GUEST/initramfs" && cd "$root" && find . | cpio --quiet --create --format=newc) > "$RUN_DIR/initramfs"
}

has_disks() { in_guest 1 'test -b /dev/sda'; }

# Each prover checks 8 MiB of memory and its disk.
start_provers() {
    wait_until 120 "the guest's AHCI disk" has_disks
    guest_proves 1
    rm -f "$RUN_DIR/promises1-ahci"
    in_guest 1 'prover work /dev/sda' > "$RUN_DIR/promises1-ahci" 2>&1 &
    guest_goes_on 1-ahci
}

provers_go_on() {
    guest_goes_on 1-raw
    guest_goes_on 1-ahci
}

boots() {
    local host
    build_initramfs
    for host in n1 n2; do
        on "$host" sh -c 'modprobe --dirname "$MODULE_TREE" vhost_vsock &&
            { socat VSOCK-LISTEN:1234,fork "SYSTEM:head -n 1 >> /run/vsock" > /dev/null 2>&1 & }'
    done
    _switch_exec main ip address add 10.79.0.1/24 dev br0
    _switch_exec main socat TCP-LISTEN:5001,bind=10.79.0.1,fork "SYSTEM:head -n 1 >> $RUN_DIR/e1000" > /dev/null 2>&1 &
    machine n1 create 1 --kernel "$BUILD/machine/kernel/vmlinuz" --initrd "$RUN_DIR/initramfs" --memory 160M --vcpus 2 \
        --append "console=ttyS0 quiet panic=-1 mitigations=off cryptomgr.notests address=10.77.1.101" \
        --net bridge=br0 --net bridge=br0,model=e1000 --vsock 7 --disk 1M --disk 1M --disk 1M --disk-bus virtio,virtio,ahci
    guest_start_with_rings n1
    expect_equal "vCPUs" "$(in_guest 1 nproc)" 2
    in_guest 1 'rm -r /modules'
    guest_clears_free_memory
    machine n1 "ft enable" 1 --timeout 20s
}

connects() {
    start_provers
    in_guest 1 'echo 1 > /proc/sys/net/ipv4/conf/all/arp_ignore; ip address add 10.79.0.2/24 dev eth1 && ip link set eth1 up;
        nc -l -p 5000 -e speak > /dev/null 2>&1 & until netstat -ltn | grep -q :5000; do usleep 100000; done'
    mkfifo "$RUN_DIR/words"
    _switch_exec main socat - TCP:10.77.1.101:5000 <> "$RUN_DIR/words" > "$RUN_DIR/virtio-net" 2>&1 &
}

# heard_on HOST WORD: the devices through which it has left the VM.
heard_on() {
    {
        (cd "$RUN_DIR" && grep -sl "$2" e1000 virtio-net) || true
        on "$1" sh -c 'cd /run; lunvm console "$1" > serial;
            dd if="$1/disk0.raw" of=virtio-blk bs=4k skip=128 count=1 iflag=direct status=none;
            dd if="$1/disk2.raw" of=ahci bs=4k skip=128 count=1 iflag=direct status=none;
            grep -sl "$2" agent ahci serial virtio-blk vsock; true' sh "$VOLUME/guest1" "$2"
    } | sort | xargs
}
is_heard() { [ "$(heard_on "$1" "$2")" = "$ALL_DEVICES" ]; }
await_word() { wait_until 120 "'$2' on all devices" is_heard "$@" || fail "it came only on: $(heard_on "$@")"; }

# speaks HOST WORD
speaks() {
    on "$1" sh -c 'socat -u UNIX-CONNECT:"$(echo /run/lunvm/guest1-*/agent)" - > /run/agent 2>&1 &
        until ss -Hx | grep -q "/agent "; do sleep 0.1; done'
    echo "$2" > "$RUN_DIR/words"
    await_word "$@"
}

# The listener's other children come and go.
signal_standby() {
    on "$1" sh -c 'for pid in $(pgrep lunvm | grep -vx "$(cat /run/listener)"); do
        kill -s "$1" "$pid" 2> /dev/null || [ ! -e "/proc/$pid" ] || exit; done' sh "$2"
}

# The guest stops at its first output after its standby has, so it usually reads the word only afterwards.
waits_for_the_standby() {
    local early
    signal_standby n2 STOP
    echo withheld > "$RUN_DIR/words"
    sleep "$HOLD_SECONDS" # the fault
    early=$(heard_on n1 withheld)
    signal_standby n2 CONT
    expect_equal "the devices that did not wait for the standby" "$early" ""
    await_word n1 withheld
    expect_equal "lost standbys" "$(ft_status n1 | jq .losses)" 0
    provers_go_on
}

is_silent() { hold_true 5 "silence" not _has_promised 1-raw $(($(_promised 1-raw) + 1)); }

pauses() {
    machine n2 pause 1
    wait_until 120 "the paused guest to fall silent" is_silent
    machine n2 resume 1
    provers_go_on
    expect_equal "state and lost standbys" "$(ft_status n1 | jq -r '"\(.state) \(.losses)"')" "ready 0"
}

catches_up() {
    await_standby n1
    standby_catches_up
    provers_go_on
}

fails_over() {
    machine n1 "ft test" 1
    runs_on n2
    provers_go_on
    speaks n2 successor
    disk_has_its_records n1 1
    in_guest 1 '! dmesg | grep -E "BUG|Oops|I/O error|Unit Hang|exception Emask|Reset adapter"'
    await_standby n2
}

boot_id() { in_guest 1 'cat /proc/sys/kernel/random/boot_id'; }
has_booted_since() { [[ $(boot_id) =~ ^[0-9a-f-]{36}$ && ${BASH_REMATCH[0]} != "$1" ]]; }

resets() {
    local before
    before=$(boot_id)
    machine n1 reset 1
    wait_until 600 "the guest to boot again" has_booted_since "$before"
    await_standby n1
    runs_on n2
}

# Its last writes are still in the caches, and it does not flush them.
powers_off() {
    local host disk script='for d in vda sda; do echo farewell | dd of=/dev/$d bs=4k seek=128 conv=sync oflag=direct status=none; done'
    wait_until 120 "the guest's AHCI disk" has_disks
    on n2 sh -c 'echo "$2; poweroff -nf" | lunvm console "$1" > /dev/null' sh "$VOLUME/guest1" "$script"
    for host in n2 n1; do wait_until 120 "the VM to end on $host" has_no_supervisor "$host"; done
    expect_equal "its state" "$(machine n1 show 1 --json | jq -r .state)" off
    for disk in 0 2; do expect "disk $disk has the last write" on n1 grep -q farewell "$VOLUME/guest1/disk$disk.raw"; done
    not event_ms n1 ft.failover 0
}

both_lose_power() {
    guest_start n1 1
    await_standby n1
    start_provers
    provers_go_on
    kill -KILL "$(node_pid n1)" "$(node_pid n2)"
    power_off n1
    power_off n2
    fsck.lunfs -y --hosts-fenced "$LUN" || [ $? -eq 1 ] # it replays the journals
    mount.lunfs "$LUN" "$MOUNT" -o local
    "$GUEST/prover" verify "$MOUNT/guest1/disk1.raw" "$(_promised 1-raw)"
    "$GUEST/prover" verify "$MOUNT/guest1/disk2.raw" "$(_promised 1-ahci)"
    umount "$MOUNT"
    wait_until 20 "the volume to be free" lunfs_fsck
}

step "a fault-tolerant guest has two vCPUs and every kind of device" boots
step "it checks its memory and its disks" connects
step "its output leaves through all of them" speaks n1 unhindered
step "it waits for a stopped standby, and all devices work afterwards" waits_for_the_standby
step "it is paused and resumed, and keeps its standby" pauses
step "its link breaks, and the standby catches up" catches_up
step "after a fail-over, its memory is intact and all devices work" fails_over
step "it is reset, and gets a new standby" resets
step "it powers off, and its standby does not take over" powers_off
step "both hosts lose power, and the disks have all that was flushed" both_lose_power
