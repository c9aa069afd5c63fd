# SPDX-License-Identifier: Apache-2.0
# shellcheck shell=bash
# shellcheck disable=SC2016,SC2317 # scripts for a host's shell; failures.sh calls these
# A Linux guest through tests/moving/failures.sh. A case takes a minute or two, so a round has each fault once and each step
# at least once, paired as SEED says. ROUNDS=13 has every pair.
. "$REPOSITORY/tests/moving/failures.sh"
PATIENCE=240
vm=$VOLUME/guest4

# From then on its lunvm can be halted.
listen_on() {
    on "$1" sh -c 'cmp -s "$1" /usr/sbin/lunvm || cp --remove-destination "$1" /usr/sbin/lunvm' sh "$BUILD/tests/halting/lunvm"
    ! listens "$1" || on "$1" sh -c 'kill -KILL "$(cat /run/listener)"'
    wait_until 60 "$1 not to listen" not listens "$1"
    on "$1" sh -c 'lunvm listen > /dev/console 2>&1 & echo $! > /run/listener'
    wait_until 60 "$1 to listen" listens "$1"
}
listens() { [ -n "$(on "$1" ss -H --listening --tcp sport = 7712)" ]; }

start_corosync() { on "$1" sh -c 'corosync -f > /dev/console 2>&1 &'; }

mount_again() {
    on "$1" umount --lazy "$VOLUME"
    wait_until "$PATIENCE" "lunfsd of $1 to end" not on "$1" pgrep '^lunfsd'
    host_mount "$1"
}

start_working() {
    [ ! -e "$RUN_DIR/promises4-raw" ] || disk_has_its_records n3 4
    guest_start "$1" 4
    guest_proves 4
}

works_on() {
    expect_equal "its host" "$(host_of 4)" "$1"
    guest_goes_on 4-raw
    disk_has_its_records "$(host_after "$1")" 4
}

begins() {
    local host
    for host in "${HOSTS[@]}"; do listen_on "$host"; done
    guest_create n1 4 --disk 1M
    start_working n1
}

survives_as_linux() {
    favour_mover n1
    survives "$@"
}

step "a guest proves its memory and its disk" begins
for ((round = 0; round < ${ROUNDS:-1}; round++)); do
    for i in "${!FAULTS_ALL[@]}"; do
        fault=${FAULTS_ALL[i]} at=${STEPS_ALL[(SEED + round + i * 5) % ${#STEPS_ALL[@]}]}
        [[ ! $fault =~ ${FAULTS:-.} ]] || step "the ${fault/-/\'s } fails at ${at#* }" survives_as_linux "$fault" "${at% *}" "${at#* }"
    done
done
step "it is switched off" machine n1 stop 4 --force
