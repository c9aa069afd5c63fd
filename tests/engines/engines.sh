# SPDX-License-Identifier: Apache-2.0
# shellcheck shell=bash
# Nodes that run a Linux guest on either engine: source this file inside contain.
#
#   engines_start NODE...          the volume, `lunvm listen`, and on each node a bridge br0 with the address 10.99.0.1
#   guest_create NODE [OPTION...]  the VM $vm on the engine $ENGINE (default: qemu), with a disk and a NIC on br0
#   guest_start NODE               starts it, and waits until it answers
#   guest NODE COMMAND-LINE        runs this in the guest, which is on that node
#   work_start NODE [DEVICE]       the guest keeps its memory and that disk busy, and checks both (tests/hosts/prover.c)
#   work_goes_on NODE [FILE]       it still does, and the disk's file has all that the guest has been promised
#
# The nodes in $NEWER_QEMU have the QEMU of Debian 13, from a root in $LIBVIRT_ROOTS.
# $GUEST_OPTIONS are further words for the guest's kernel, such as groups=e1000 (guest-init).
# shellcheck disable=SC2016 # scripts for a node's shell, and for the guest's
. "$REPOSITORY/tests/moving/moving.sh"
. "$REPOSITORY/tests/hosts/call.sh"
. "$REPOSITORY/tests/linux/hide-kvm.sh"

[ -n "${IS_EMULATED_HOST:-}" ] || linux_hide_kvm

ENGINE=${ENGINE:-qemu}
GUEST=$BUILD/engines-guest
vm="$MOUNT/vms/guest-büro 1"
"$REPOSITORY/tests/engines/build-guest" "$GUEST"

NEWER_ROOT=${LIBVIRT_ROOTS:-$BUILD/libvirt}/trixie
[ -z "${NEWER_QEMU:-}" ] || "$REPOSITORY/tests/libvirt/build-root" trixie "$NEWER_ROOT"

# _with_qemu_of NODE COMMAND...
_with_qemu_of() {
    if [[ " ${NEWER_QEMU:-} " == *" $1 "* ]]; then LUNVM_QEMU_USR=$NEWER_ROOT/tree/usr "${@:2}"; else "${@:2}"; fi
}

on() { _with_qemu_of "$1" node_exec "$@"; }

engines_start() {
    lun_make "${LUN_MIB:-1024}"
    lunfs_format -L test
    cluster_start main "$@"
    engines_join "$@"
}

# The part of engines_start that follows corosync. All bridges have one MAC address, so that a guest that has migrated
# need not ask for it again.
engines_join() {
    local node
    for node in "$@"; do
        lunfs_mount "$node"
        on "$node" sh -c 'ip link add br0 address 02:99:00:00:00:01 type bridge forward_delay 0 &&
            ip address add 10.99.0.1/24 dev br0 && ip link set br0 up'
        _with_qemu_of "$node" listen_on "$node"
    done
    on "$1" mkdir "$MOUNT/vms"
}

guest_create() {
    on "$1" lunvm create "$vm" --engine "$ENGINE" --memory 192M --kernel "$GUEST/vmlinux" --initrd "$GUEST/initramfs" \
        --append "console=ttyS0 quiet cryptomgr.notests ${GUEST_OPTIONS:-}" --disk 16M --net bridge=br0 "${@:2}"
}

guest() { _call 10.99.0.2 "$2" on "$1"; }

guest_answers() { guest "$1" true > /dev/null; }

guest_await() { wait_until 120 "the guest on $1 to answer" guest_answers "$1"; }

guest_start() {
    on "$1" lunvm start "$vm"
    guest_await "$1"
}

# An emulated host has one processor, which a guest that never rests would take from the nodes until they time out.
work_start() {
    guest "$1" "setsid prover work ${2:-/dev/vda} > /run/work 2>&1 &"
    [ -z "${IS_EMULATED_HOST:-}" ] ||
        guest "$1" 'setsid sh -c "while sleep 1 && killall -STOP prover; do sleep 4; killall -CONT prover; done" > /dev/null 2>&1 &'
}

# The number of records. A prover that has found a fault has printed that instead.
work_count() {
    local last
    last=$(guest "$1" 'tail -n 1 /run/work')
    [[ $last =~ ^([0-9]+)\ promised$ ]] && echo "${BASH_REMATCH[1]}"
}

_work_passed() { [ "$(work_count "$1" || echo 0)" -gt "$2" ]; }

work_goes_on() {
    local count
    wait_until 60 "the guest's work on $1" _work_passed "$1" 0 || guest "$1" 'tail /run/work; false'
    count=$(work_count "$1")
    wait_until 60 "the guest's next records on $1" _work_passed "$1" $((count + 1))
    on "$1" "$GUEST/prover" verify "${2:-$vm/disk0.raw}" "$count"
}

vm_log() { on "$1" sh -c 'cat /run/lunvm/"$1"-*/log' sh "${vm##*/}"; }

vm_is() { [ "$(on "$1" lunvm show "$vm" --json | jq -r .state)" = "$2" ]; }

# control NODE COMMAND [ARGUMENTS]: prints the result from the VM's control socket on that node.
control() {
    local answer
    answer=$(on "$1" sh -c 'echo "$2" | socat -t 5 - UNIX-CONNECT:"$(echo /run/lunvm/"$1"-*/control)"' sh "${vm##*/}" \
        "{\"execute\": \"qmp_capabilities\"} {\"execute\": \"$2\", \"arguments\": ${3:-"{}"}, \"id\": 1}")
    jq -ce 'select(.id == 1) | .return' <<< "$answer" || fail "$2: $answer"
}

has_event() { on "$1" lunfs events "$MOUNT" --json | grep -F "\"$2\"" > /dev/null; }
