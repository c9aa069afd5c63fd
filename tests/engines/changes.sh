# SPDX-License-Identifier: Apache-2.0
# shellcheck shell=bash
# Two nodes for the tests of changes to a running VM: source this file inside contain, with $ENGINE set.
# QEMU runs the Linux guest of engines.sh. The compact engine runs on the mock of KVM, where no guest code runs.
#
#   changes_start            the nodes n1 and n2, each with a bridge br0
#   vm_create [OPTION...]    the VM $vm, with 192 MiB, a disk and a NIC
#   vm_process NODE          the ID of its process there
# shellcheck disable=SC2016 # scripts for a node's shell
has_guest() { [ "$ENGINE" = qemu ]; }

if has_guest; then
    . "$REPOSITORY/tests/engines/engines.sh"
    changes_start() { engines_start n1 n2; }
    vm_create() { guest_create n2 "$@"; }
    vm_process() { on "$1" pgrep -x qemu-system-x86; }
else
    . "$REPOSITORY/tests/moving/moving.sh"
    mount --bind "$TESTS/mock-kvm/lunvm" "$(command -v lunvm)"
    vm="$MOUNT/vms/guest-büro 1"
    changes_start() {
        local node
        LUN_MIB=512 lunfs_start_all n1 n2
        for node in n1 n2; do
            on "$node" sh -c 'ip link add br0 type bridge forward_delay 0 && ip link set br0 up'
            listen_on "$node"
        done
        on n1 mkdir "$MOUNT/vms"
    }
    vm_create() { on n2 lunvm create "$vm" --engine compact --memory 192M --firmware "$PAYLOAD" --disk 16M --net bridge=br0 "$@"; }
    vm_process() { on "$1" ps -eL -o pid=,comm= | awk '$2 ~ /^vcpu/ && !seen++ { print $1 }'; }
    guest_await() { wait_until 60 "the VM to run" shows '.status == "running"'; }
    control() {
        on "$1" sh -c 'echo "$2" | socat -t 5 - UNIX-CONNECT:"$(echo /run/lunvm/"$1"-*/control)"' sh "${vm##*/}" \
            "{\"execute\": \"qmp_capabilities\"} {\"execute\": \"$2\", \"arguments\": ${3:-"{}"}, \"id\": 1}" | jq -ce 'select(.id == 1) | .return'
    }
fi

shown() { on n2 lunvm show "$vm" --json | jq -c "$1"; }
shows() { [ "$(shown "$1")" = true ]; }
expect_shown() { expect_equal "$1" "$(shown "$1")" "$2"; }

# is_usage_error WORDS COMMAND...
is_usage_error() {
    local said status=0
    said=$("${@:2}" 2>&1) || status=$?
    [[ $status == 2 && $said == *"$1"* ]] || fail "'${*:2}' exits $status, and says: $said"
}

# kill_supervisor NODE
kill_supervisor() {
    on "$1" sh -c 'kill -KILL $(ps -o ppid= -p "$1")' sh "$(vm_process "$1")"
    wait_until 30 "the crash" shows '.status == "crashed"'
}

# Each case builds on the ones before it.
step() {
    test_case "$@"
    [ "$TEST_STATUS" -eq 0 ] || { on n1 lunvm log "$vm" 2>&1 | as_comments; exit 1; }
}
