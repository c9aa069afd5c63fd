# SPDX-License-Identifier: Apache-2.0
# shellcheck shell=bash
# A guest at work goes from host to host. HOPS=...: 1 without it.

boots() {
    guest_create "${HOSTS[-1]}" 1 --vcpus 2 --disk 1M
    guest_start n1 1
    expect_equal "processors" "$(in_guest 1 nproc)" 2
    guest_writes 1
}

# Its promises come over the same connection all the time.
hops() {
    local host=n1
    # A thousand timer interrupts a second take nearly all the time of a nested guest on a busy test host.
    in_guest 1 'ticker 20 > /ticks 2>&1 &'
    guest_proves 1
    for _ in $(seq "${HOPS:-1}"); do
        favour_mover "$host"
        host=$(host_after "$host")
        guest_move 1 "$host"
        guest_goes_on 1-raw
        disk_has_its_records "$(host_after "$host")" 1
    done
    in_guest 1 'killall ticker && ! dmesg | grep -E "BUG|Oops|I/O error"'
    guest_kept_its_promises 1
}

step "a guest with two processors writes" boots
step "it moves: its connection stays, its clock goes forward, its pages and disks have everything" hops
