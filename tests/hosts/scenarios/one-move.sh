# SPDX-License-Identifier: Apache-2.0
# shellcheck shell=bash
# The shortest scenario with a live migration of a Linux guest. Two hosts are enough.

boots() {
    guest_create n2 1 --memory 128M
    guest_start n1 1
    guest_writes 1
}

moves() {
    favour_mover n1
    guest_move 1 n2
    expect_equal "its host" "$(host_of 1)" n2
    guest_kept_its_promises 1
}

step "a Linux guest boots and writes" boots
step "it migrates, and keeps its connection and its records" moves
