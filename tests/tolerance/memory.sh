# SPDX-License-Identifier: Apache-2.0
# shellcheck shell=bash
# The memory of a guest on the mock of KVM, and its writes (tests/web/mock_kvm/memory.h): source this file after managed.sh.
# shellcheck disable=SC2016 # Perl

# memory_of NODE NAME: a path on that node. The VM process is the supervisor's first child.
memory_of() {
    on "$1" find "/proc/$(on "$1" pgrep -P "$(supervisor_of "$@")" -x lunvm | sort -n | head -n 1)/fd" -lname '*guest memory*' -print -quit
}

# guest_writes NODE NAME STEP_PAGES RANGE_PAGES CHANGED_BYTES
guest_writes() {
    perl -e 'print pack "Q*", 0x10ad, @ARGV' "${@:3}" | on "$1" dd of="$(memory_of "$1" "$2")" bs=1M seek=15 conv=notrunc status=none
}

# guest_counts NODE NAME: its writes and its faults so far.
guest_counts() { on "$1" od -An -t u8 -j $(((15 << 20) + 32)) -N 16 "$(memory_of "$@")"; }

# start_tolerant NAME MEMORY OPTION...: on n1, with a standby on n2. It is fault tolerant from its start on.
start_tolerant() {
    local node
    for node in n1 n2; do pool_limit $node $((2 << 20)); done
    on n1 lunvm create "$1" --firmware "$WEB_ROM" --memory "$2" --disk 1G --display vga
    run ft enable "$1" --standby n2 "${@:3}"
    web_vm_start n1 "$1"
    await_ready "$1" n1 n2
    answers "$1"
}
