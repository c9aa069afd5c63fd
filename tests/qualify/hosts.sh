# SPDX-License-Identifier: Apache-2.0
# shellcheck shell=bash
# Runs of lunfs qualify whose hosts are processes of this kernel, each with its own device: source this file.
# Host N has DISKS[N], and writes N.out and N.err in the current directory.
. "$REPOSITORY/tests/lib/wait.sh"
. "$REPOSITORY/tests/lib/tap.sh"

PROGRAM=$BUILD/lunfs
DISKS=() PIDS=()

# start HOST OPTION...
start() {
    : > "$1.err"
    ARRAY_HOST=$1 env --default-signal=INT "$PROGRAM" qualify "${DISKS[$1]}" --duration "${DURATION:-1}" "${@:2}" > "$1.out" 2> "$1.err" &
    PIDS[$1]=$!
}

start_all() {
    local host
    for host in "${!DISKS[@]}"; do start "$host" --hosts "${#DISKS[@]}" "$@"; done
}

# ends HOST STATUS[|STATUS] [PATTERN]
ends() {
    local status=0
    wait "${PIDS[$1]}" || status=$?
    if [[ $status != @($2) ]] || ! grep -qE "${3:-}" "$1.out" "$1.err"; then
        tail -n 5 ./*.err
        cat "$1.out"
        fail "host $1 exited $status; wanted $2 and '${3:-}'"
    fi
}

# all_end STATUS [PATTERN]
all_end() {
    local host
    for host in "${!DISKS[@]}"; do ends "$host" "$@"; done
}

reaches() { wait_until 900 "host $1 to say '$2'" grep -q "$2" "$1.err"; }
worker_of() { pgrep -P "${PIDS[$1]}"; }
has_ended() { ! grep -qs '^State:.[^Z]' "/proc/$1/status"; }
