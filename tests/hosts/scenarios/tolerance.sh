# SPDX-License-Identifier: Apache-2.0
# shellcheck shell=bash
# shellcheck disable=SC2317 # faults are called by their names
# A fault-tolerant guest serves its counter over one connection, through ROUNDS (11) faults at random moments. After each,
# all hosts return and the VM must get a standby by itself. It needs three hosts.
#
# SEED and a round's number determine its fault and its times, so FIRST=N continues an earlier run. Rounds 1 to 11, 12 to 22
# and so on have each fault once. FAULTS=REGEX: only these. FT_OPTIONS: for `lunvm ft enable`.
. "$REPOSITORY/tests/hosts/tolerance.sh"

# shellcheck disable=SC2034 # for host_mount
HOST_REJOIN=rejoin
RESULTS=$RUN_DIR/results
FAULTS_ALL=(primary_loses_power standby_loses_power primary_is_cut_off standby_is_cut_off primary_is_cut_off_briefly
    their_link_is_cut their_link_breaks_briefly primary_loses_the_lun standby_loses_the_lun all_lose_the_lun ft_test)

# draw WORD...: a number of 28 bits.
draw() { echo $((16#$(md5sum <<< "$SEED $*" | cut -c 1-7))); }
sleep_between() { sleep "$(($1 + $(draw "$ROUND" "$@") % ($2 - $1)))e-3"; } # milliseconds

fault_of() { # round
    local fault faults
    mapfile -t faults < <(printf '%s\n' "${FAULTS_ALL[@]}" | grep -E "${FAULTS:-.}")
    for fault in "${faults[@]}"; do echo "$(draw $((($1 - 1) / ${#faults[@]})) "$fault") $fault"; done |
        sort -n | sed -n "$((($1 - 1) % ${#faults[@]} + 1))s/.* //p"
}

# --- outcomes: they set the round's figures ------------------------------------------------------------

standby_takes_over() {
    client_advances 600
    runs_on "$STANDBY"
    FENCE_MS=$(fence_to_guest_ms "$STANDBY" "$PRIMARY")
}

_read_alone_ms() {
    local since_ms=$((FAULT_MS + OFFSET_MS)) lost_ms
    lost_ms=$(event_ms "$PRIMARY" ft.lost "$since_ms") && ALONE_MS=$((lost_ms - since_ms))
}

primary_continues() {
    client_advances 600
    # Both read files whose locks the lost host may have until its fence.
    wait_until 120 "the primary to continue alone" _read_alone_ms
    wait_until 120 "the VM to be shown on $PRIMARY" runs_on "$PRIMARY"
}

has_members() { [ "$(on "$1" lunfs nodes "$VOLUME" --json | jq 'select(.running) | .nodes | length')" = "$2" ]; }

# --- faults: each returns when it is over ----------------------------------------------------------------

primary_loses_power() {
    power_off "$PRIMARY"
    standby_takes_over
    power_on "$PRIMARY"
}

standby_loses_power() {
    power_off "$STANDBY"
    primary_continues
    power_on "$STANDBY"
}

primary_is_cut_off() {
    partition_make main "$PRIMARY"
    standby_takes_over
    partition_heal main
}

standby_is_cut_off() {
    partition_make main "$STANDBY"
    primary_continues
    wait_until 600 "the fence of $STANDBY" has_members "$PRIMARY" 2
    partition_heal main
}

# It ends before, during or after corosync's detection, and either host may win.
primary_is_cut_off_briefly() {
    partition_make main "$PRIMARY"
    sleep_between 500 20000
    partition_heal main
}

their_link_is_cut() {
    link_rule add
    FAULT_MS=$(clock_ms)
    primary_continues
    link_rule delete
}

# For less or more than a command's timeout and the lease.
lose_the_lun() {
    local host
    for host in "$@"; do disk_stall "$host"; done
    sleep_between 1000 30000
    for host in "$@"; do disk_heal "$host"; done
}
primary_loses_the_lun() { lose_the_lun "$PRIMARY"; }
standby_loses_the_lun() { lose_the_lun "$STANDBY"; }
all_lose_the_lun() { lose_the_lun "${HOSTS[@]}"; }

ft_test() {
    machine "$STANDBY" "ft test" 1
    runs_on "$STANDBY"
}

# Only a take-over shows whether it has all pages.
their_link_breaks_briefly() {
    standby_catches_up
    ft_test
}

# --- rounds ----------------------------------------------------------------------------------------------

begins() {
    local host
    for host in "${HOSTS[@]}"; do # with the default, `rejoin`
        on "$host" umount "$VOLUME"
        host_mount "$host"
    done
    guest_create n1 1 --memory 128M
    guest_start n1 1
    in_guest 1 'killall qemu-ga; rm -r /data/usr /data/lib*' # room for 140,000 answers
    guest_clears_free_memory
    # shellcheck disable=SC2086 # words
    machine n1 "ft enable" 1 ${FT_OPTIONS:-}
    counter_start
}

play() {
    local ROUND=$1 fault=$2 ALONE_MS='' FENCE_MS='' host before
    await_standby n1
    OFFSET_MS=$(clock_offset_ms "$PRIMARY")
    sleep_between 0 3000
    before="$PRIMARY, $STANDBY" FAULT_MS=$(clock_ms)
    "$fault"
    client_advances 600
    for host in "${HOSTS[@]}"; do wait_until 600 "$host to see all hosts" has_members "$host" 3; done
    await_standby n1
    for host in "${HOSTS[@]}"; do
        [[ $host == "$PRIMARY" || $host == "$STANDBY" ]] || wait_until 300 "$host to drop the VM" has_no_supervisor "$host"
    done
    client_advances 600
    echo "| $ROUND | ${fault//_/ } | $before | $PRIMARY, $STANDBY | $(client_longest_gap_ms "$FAULT_MS") | $ALONE_MS | $FENCE_MS |" |
        tee -a "$RESULTS"
}

step "a fault-tolerant guest serves a counter" begins
for ((round = ${FIRST:-1}; round < ${FIRST:-1} + ${ROUNDS:-11}; round++)); do
    fault=$(fault_of "$round")
    step "round $round: ${fault//_/ }" play "$round" "$fault"
done
step "the guest's file system is clean, and has every answer" counter_verify n1
as_comments << END
| Round | Fault | Primary and standby | Afterwards | Client's longest gap, ms | Until the primary continued alone, ms | From the fence to the running guest, ms |
| ---: | --- | --- | --- | ---: | ---: | ---: |
$(cat "$RESULTS")
END
