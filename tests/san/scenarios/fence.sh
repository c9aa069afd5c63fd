# SPDX-License-Identifier: Apache-2.0
# shellcheck shell=bash
# One fence by reservation. Two hosts and their writers are enough.

is_fenced_by_reservation() {
    host_is_frozen h2
    since_mark h1.console | grep -a 'is fenced: reservation' || fail "h1 did not fence h2 by its reservation"
}

drill "h2 is frozen, fenced by reservation and woken" is_fenced_by_reservation
