# SPDX-License-Identifier: Apache-2.0
# shellcheck shell=bash disable=SC2016,SC2317 # scripts for other shells; ways are called by their names
# A scenario of tests/hosts/run: the same Linux guest under lunvm (number 1) and under QEMU (2), by turns, with disks of
# `lunfs export`. Medians of BESIDE_RUNS (10). BESIDE="boot disk move": only these.
. "$REPOSITORY/tests/bench/measure.sh"

line="console=ttyS0 quiet panic=-1 mitigations=off cryptomgr.notests"
qemu=(qemu-system-x86_64 -accel kvm -cpu host -m 192M -nodefaults -display none -no-reboot -kernel "$GUEST/vmlinuz" -initrd "$GUEST/initramfs")

# compare WHAT WAY...: each prints a number, and is told which run it is.
compare() {
    local run way
    for run in $(seq "${BESIDE_RUNS:-10}"); do
        for way in "${@:2}"; do "$way" "$run" >> "$RUN_DIR/$way"; done
    done
    for way in "${@:2}"; do echo "| $1 | ${way#*_} | $(middle < "$RUN_DIR/$way" | awk '{ print $1, "(" $2 "-" $3 ")" }') | $(ratio "$RUN_DIR/$2" "$RUN_DIR/$way") |"; done
}

# --- from exec to the first word of its first process --------------------------------------------------

first_word="$line reboot=t rdinit=/bin/busybox -- echo awake"
until_awake() {
    on n2 bash -c 'begin=${EPOCHREALTIME/.}; timeout 120 "$@" 2>&1 | { grep -q ^awake && echo $(((${EPOCHREALTIME/.} - begin) / 1000)) && cat > /dev/null; }' bash "$@"
}
boot_lunvm() { until_awake lunvm run --no-reset --memory 192M --kernel "$GUEST/vmlinuz" --initrd "$GUEST/initramfs" --append "$first_word"; }
boot_microvm() { until_awake "${qemu[@]}" -machine microvm,rtc=on -serial stdio -append "$first_word"; }
boot_q35() { until_awake "${qemu[@]}" -machine q35 -serial stdio -append "$first_word"; }

# --- running -------------------------------------------------------------------------------------------

# It cannot hand a claim over: its disk is read-only, and exported on both hosts.
qemu_start() { # host option...
    on "$1" "${qemu[@]}" -machine q35,memory-backend=ram -object memory-backend-memfd,id=ram,size=192M,share=on -daemonize \
        -append "$line address=10.77.1.102" -serial null -monitor unix:/run/monitor,server=on,wait=off -pidfile /run/qemu.pid \
        -chardev socket,id=disk,path=/run/disk -device vhost-user-blk-pci,chardev=disk \
        -netdev tap,id=net,ifname=tap2,script=no,downscript=no,vhost=on -device virtio-net-pci,netdev=net,romfile= "${@:2}" >&2
}
monitor() { on "$1" sh -c 'printf "%s\n" "$@" | socat -t 600 - UNIX-CONNECT:/run/monitor,shut-none' sh "${@:2}" quit; }

both_boot() {
    local host
    for host in n1 n2; do on "$host" lunfs export create "$VOLUME/root.raw" --read-only --socket /run/disk; done
    guest_create n1 1
    guest_start n1 1
    qemu_start n1
    wait_until 300 "QEMU's guest to answer" in_guest 2 true
}

reads() {
    in_guest "$1" 'fio --max-jobs=4 --name=reads --filename=/dev/vda --readonly --direct=1 --ioengine=libaio --iodepth=16 --rw=randread
        --offset=12M --size=32M --runtime=2 --time_based --minimal' | cut -s -d ';' -f 8
}
disk_lunvm() { reads 1; }
disk_q35() { reads 2; }
disk_bounced() { reads 3; }

compare_disks() {
    guest_create n1 3 --pages ksm
    guest_start n1 3
    compare "4k reads a second, 16 at once" disk_lunvm disk_q35 disk_bounced
    machine n1 stop 3 --force
}

# longest_gap GUEST COMMAND...: ms.
longest_gap() {
    in_guest "$1" 'ticker > /ticks 2>&1 &'
    "${@:2}" > /dev/null
    echo $(($(in_guest "$1" 'killall ticker; until [ -s /ticks ]; do usleep 10000; done; cat /ticks') / 1000))
}
move_lunvm() { longest_gap 1 machine n1 migrate 1 "n$(($1 % 2 + 1))" --downtime 300 --if-busy force; }
move_q35() {
    qemu_start "n$(($1 % 2 + 1))" -incoming tcp:0:4444
    longest_gap 2 monitor "n$((2 - $1 % 2))" "migrate_set_parameter downtime-limit 300" "migrate tcp:10.77.1.$(($1 % 2 + 1)):4444"
}

both_end() {
    local host
    for host in n1 n2; do on "$host" sh -c 'pkill --pidfile /run/qemu.pid 2> /dev/null; lunfs export delete "$1/root.raw"' sh "$VOLUME"; done
}

[[ ${BESIDE:-boot} != *boot* ]] || step "boot" compare "ms to the first process" boot_lunvm boot_microvm boot_q35
[[ ${BESIDE:-} != boot ]] || return 0
step "both guests boot" both_boot
[[ ${BESIDE:-disk} != *disk* ]] || step "disk" compare_disks
[[ ${BESIDE:-move} != *move* ]] || step "move" compare "ms between two ticks of a guest that moves" move_lunvm move_q35
step "QEMU ends" both_end
