# SPDX-License-Identifier: Apache-2.0
# shellcheck shell=bash
# What the tests of `lunfs doctor` and `lunfs report` share: source this file inside contain.
# The test gets an /etc and a /run of its own, without the host's volumes, units and libvirt.
. "$REPOSITORY/tests/cluster/prologue.sh"

RESULT=$RUN_DIR/result.json
# Each check is provoked by exactly one script. test-host has all that match neither pattern.
LIBVIRT_CHECKS='^libvirt\.'
CLUSTER_CHECKS='^(corosync|quorum|ports|fencing|clocks)\.|^(timeouts\.(token|lease|queueing)|versions\.nodes|daemon\.state)$'
FAKE_SAN=$REPOSITORY/tests/doctor/fake-san
export LIBVIRT_CHECKS CLUSTER_CHECKS FAKE_SAN

mkdir "$RUN_DIR/etc"
mount -t tmpfs -o mode=0755 lunfs-test "$RUN_DIR/etc"
cp -a /etc/. "$RUN_DIR/etc"
mount --bind "$RUN_DIR/etc" /etc
mount -t tmpfs -o mode=0755 lunfs-test /run
rm -rf /etc/libvirt /etc/lunfs /etc/multipath* /etc/systemd/system/*
: > /etc/fstab
: > "$RUN_DIR/provoked"

# doctor [ARGUMENT...]: leaves the JSON in $RESULT and the exit status in DOCTOR_STATUS.
# The words of RUNNER come before the command.
RUNNER=()
doctor() {
    DOCTOR_STATUS=0
    "${RUNNER[@]}" timeout 60 "${PROGRAM:-lunfs}" doctor --json "$@" > "$RESULT" || DOCTOR_STATUS=$?
}

# as_nobody COMMAND...: with a copy of lunfs, because the build folder may be out of its reach.
as_nobody() {
    cp "$BUILD/lunfs" /run/lunfs-program
    local RUNNER=(setpriv --reuid 65534 --regid 65534 --clear-groups) PROGRAM=/run/lunfs-program
    "$@"
}

# edited FILTER COMMAND...: the doctor sees the daemon's answers through that jq filter.
edited() {
    local RUNNER=("${RUNNER[@]}" "$REPOSITORY/tests/doctor/edit-answers" "$1")
    "${@:2}"
}

result_has() {
    jq -e --arg status "$1" --arg name "$2" --arg pattern "${3:-}" 'any(.checks[];
        .status == $status and .name == $name and (.finding + " " + .remedy | test($pattern)))' \
        "$RESULT" > /dev/null
}

# has STATUS CHECK [PATTERN]: the last result has such an entry. A finding must have a remedy.
has() {
    result_has "$@" || fail "no $*: $(cat "$RESULT")"
    case $1 in
    ok | skipped) return ;;
    warning | error) expect_equal "exit status" "$DOCTOR_STATUS" 4 ;;
    esac
    jq -e --arg name "$2" 'all(.checks[] | select(.name == $name and .status != "ok"); .remedy != "")' \
        "$RESULT" > /dev/null || fail "$2 has no remedy"
    echo "$2" >> "$RUN_DIR/provoked"
}

# finds STATUS CHECK [PATTERN]: runs that check alone.
finds() {
    doctor --only "$2"
    has "$@"
}

passes() {
    finds ok "$1"
    expect_equal "exit status of $1" "$DOCTOR_STATUS" 0
}

_shows() {
    doctor --only "$2"
    result_has "$@"
}

# comes_to STATUS CHECK [PATTERN]: for a state that the cluster takes time to reach.
comes_to() {
    wait_until 60 "$*" _shows "$@" || true
    has "$@"
}

is_healthy() {
    doctor "$@"
    [ "$DOCTOR_STATUS" = 0 ] || fail "exit status $DOCTOR_STATUS: $(jq '.checks[] | select(.status != "ok")' "$RESULT")"
}

# all_were_provoked GREP_ARGUMENT...: every check of the table that grep -E selects.
all_were_provoked() {
    local names
    names=$(lunfs doctor --list --json | jq -r '.checks[].name' | grep -E "$@")
    ! grep -v -x -F -f "$RUN_DIR/provoked" <<< "$names" || fail "these checks were never provoked"
}

# mount_local: mounts $LUN, or $DEVICE, at $MOUNT.
mount_local() {
    mount.lunfs "${DEVICE:-$LUN}" "$MOUNT" -o "local,log=$RUN_DIR/lunfs.log"
}

# run_cases "FUNCTION DESCRIPTION"...: all, or those whose function is in the variable CASES.
run_cases() {
    local entry
    for entry in "$@"; do
        if [[ -z ${CASES:-} || " $CASES " == *" ${entry%% *} "* ]]; then
            test_case "${entry#* }" "${entry%% *}"
        fi
    done
}
