# SPDX-License-Identifier: Apache-2.0
# shellcheck shell=bash
# The host of a fault-tolerant Linux guest loses power. Two hosts are enough. RINGS=1: with KVM's dirty rings.
. "$REPOSITORY/tests/hosts/tolerance.sh"

# On a busy test host, a standby can be silent for seconds.
gets_a_standby() {
    guest_create n2 1 --memory 128M
    if [ -n "${RINGS:-}" ]; then guest_start_with_rings n2; else guest_start n2 1; fi
    guest_clears_free_memory
    machine n2 "ft enable" 1 --standby n1 --timeout 20s
    counter_start
}

outlives_its_host() {
    local began_ms
    began_ms=$(clock_ms)
    power_off n2
    client_advances 600
    runs_on n1
    echo "the client waited for $(client_longest_gap_ms "$began_ms") ms"
}

step "a Linux guest gets a standby, and serves a counter" gets_a_standby
step "its host loses power: the connection stays, and no answer is forgotten" outlives_its_host
step "its file system is clean, and has every answer" counter_verify n1
