# SPDX-License-Identifier: Apache-2.0
# shellcheck shell=bash
# A guest at work goes from host to host, and outlives the one that it is on. HOPS=...: 1 without it.

boots() {
    guest_create n3 1 --vcpus 2 --disk 1M
    guest_start n1 1
    expect_equal "processors" "$(in_guest 1 nproc)" 2
    guest_writes 1
}

# Its promises come over the same connection all the time.
hops() {
    local hop
    in_guest 1 'ticker > /ticks 2>&1 &'
    guest_proves 1
    for hop in $(seq "${HOPS:-1}"); do
        favour_mover "n$(((hop - 1) % 3 + 1))"
        guest_move 1 "n$((hop % 3 + 1))"
        guest_goes_on 1-raw
        disk_has_its_records "n$(((hop + 1) % 3 + 1))" 1
    done
    in_guest 1 'killall ticker && ! dmesg | grep -E "BUG|Oops|I/O error"'
    guest_kept_its_promises 1
}

outlives_its_host() {
    local host
    host=$(host_of 1)
    power_off "$host"
    guest_start "$(host_after "$host")" 1
    guest_kept_its_promises 1
}

step "a guest with two processors writes" boots
[ "${HOPS:-1}" -eq 0 ] || step "it moves: its connection stays, its clock goes forward, its pages and disks have everything" hops
step "its host loses power: it starts on another one, with all that it had fsynced" outlives_its_host
