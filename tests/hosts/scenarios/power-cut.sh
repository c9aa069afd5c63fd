# SPDX-License-Identifier: Apache-2.0
# shellcheck shell=bash
# The guest of moving.sh outlives the host that it is on. It needs three hosts.

outlives_its_host() {
    local host
    host=$(host_of 1)
    power_off "$host"
    guest_start "$(host_after "$host")" 1
    guest_kept_its_promises 1
}

step "its host loses power: it starts on another one, with all that it had fsynced" outlives_its_host
