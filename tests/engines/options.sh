# SPDX-License-Identifier: Apache-2.0
# shellcheck shell=bash
# What the tests of options.list begin with. Their arguments are ENGINE [CASE...]: source this file inside contain.
# The test starts again in an emulated host if its engine is the compact one, or if it has set NEEDS_KVM.
# HOST_MODULES: further modules for that host's kernel.
ENGINE=$1 WANTED=${*:2}
if [[ -z ${IS_EMULATED_HOST:-} && ($ENGINE == compact || -n ${NEEDS_KVM:-}) ]]; then
    MACHINE_MIB=2560 MACHINE_NESTS=1 exec "$REPOSITORY/tests/vm/in-machine" "$BUILD/machine" "$REPOSITORY/tests/lib/contain" options "$0" "$@"
fi
# shellcheck disable=SC2086 # a list
[ -z "${IS_EMULATED_HOST:-}" ] || modprobe --dirname "$MODULE_TREE" -a kvm_amd fuse veth bridge loop ${HOST_MODULES:-}
# shellcheck disable=SC2034 # for cluster.sh
COROSYNC_TOKEN_MS=10000
. "$REPOSITORY/tests/moving/moving.sh"
. "$REPOSITORY/tests/linux/hide-kvm.sh"
if [ -n "${IS_EMULATED_HOST:-}" ]; then . "$REPOSITORY/tests/lib/emulated.sh"; else linux_hide_kvm; fi
PAYLOAD=$BUILD/tests/payload-slow.rom

# check NAME FUNCTION
check() {
    [ -z "$WANTED" ] || [[ " $WANTED " == *" $2 "* ]] || return 0
    test_case "options: $ENGINE: $1" "$2"
}

# For host-shutdown, whose list of saved VMs would otherwise be the real host's.
hide_saved_vms() { on n1 sh -c 'mkdir -p /var/lib/lunvm && mount -t tmpfs lunfs-test /var/lib/lunvm'; }

delete_vm() {
    on n1 test -e "$vm" || return 0
    on n1 lunvm stop "$vm" --force || true # it may be off
    on n1 lunvm delete "$vm" --yes
}

# payload_create [OPTION...]: in place of the last VM of this name.
payload_create() {
    delete_vm
    on n1 lunvm create "$vm" --engine "$ENGINE" --firmware "$PAYLOAD" --memory 64M "$@"
}
