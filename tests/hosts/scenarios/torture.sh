# SPDX-License-Identifier: Apache-2.0
# shellcheck shell=bash
# shellcheck disable=SC2317 # events are called by their names
# A guest writes, and things happen to it and its host: all of them, again and again, in orders that SEED gives, for TIME.

moves() { guest_move 1 "$(host_after "$1")"; }
moves_through_the_lun() { guest_move 1 "$(host_after "$1")" --quick; }

is_saved() {
    machine "$1" save 1 --downtime 1000
    machine "$(host_after "$1")" restore 1
    guest_goes_on 1
}

lun_stalls() {
    disk_stall "$1"
    sleep 3 # the fault: less than a command's timeout
    disk_heal "$1"
    guest_goes_on 1
}

# The host may think that it has the guest until the guest runs elsewhere.
fails_over() {
    guest_start "$(host_after "$1")" 1
    guest_kept_its_promises 1
    ! node_is_up "$1" || power_off "$1"
    power_on "$1"
    guest_writes 1
}

host_loses_power() { power_off "$1"; fails_over "$1"; }
host_panics() { panic "$1"; fails_over "$1"; }
host_is_cut_off() { link_cut "$1"; fails_over "$1"; }

begins() {
    guest_create n1 1 --vcpus 2
    guest_start n1 1
    guest_writes 1
}

step "a guest writes" begins
RANDOM=$SEED
end=$((SECONDS + $(seconds_of "${TIME:-1s}")))
while [ "$SECONDS" -lt "$end" ]; do
    events=(moves moves_through_the_lun is_saved lun_stalls host_loses_power host_panics host_is_cut_off)
    while [ ${#events[@]} -gt 0 ]; do
        i=$((RANDOM % ${#events[@]}))
        step "guest: ${events[i]//_/ }" "${events[i]}" "$(host_of 1)"
        events=("${events[@]:0:i}" "${events[@]:i+1}")
    done
done
step "it has all that it had fsynced" guest_kept_its_promises 1
