# SPDX-License-Identifier: Apache-2.0
# shellcheck shell=bash
# For tests of a node that rejoins: source this file after prologue.sh.

# How often a worker of the node has begun to serve the mount after the first one.
rejoin_count() {
    grep -c 'the mount is available again' "$RUN_DIR/$1/log/lunfs" || true
}

has_rejoined() {
    [ "$(rejoin_count "$1")" -gt "$2" ]
}

# rejoins_after NODE COMMAND...: runs the command, and waits until the node's next worker serves.
rejoins_after() {
    local node=$1 before
    shift
    before=$(rejoin_count "$node")
    "$@"
    wait_until "${REJOIN_SECONDS:-90}" "$node to rejoin" has_rejoined "$node" "$before"
}

kill_and_rejoin() {
    rejoins_after "$1" lunfs_kill_worker "$1"
}

# stay_away NODE, come_back NODE: kills the worker while the supervisor is stopped, so that no new
# one starts. The guard still tells the other nodes that the old one has drained.
stay_away() {
    node_exec "$1" kill -STOP "$(lunfs_main "$1")"
    lunfs_kill_worker "$1"
}
come_back() {
    rejoins_after "$1" node_exec "$1" kill -CONT "$(lunfs_main "$1")"
}

# fd_open NAME NODE FILE r|w|a: a process on the node keeps $MOUNT/FILE open (descriptor.c).
declare -A FD_IN=() FD_OUT=()
fd_open() {
    local name=$1 pipe in out
    pipe=$(mktemp -u "$RUN_DIR/fd.XXXXXX")
    mkfifo "$pipe.in" "$pipe.out"
    node_exec "$2" "$TESTS/descriptor" "$MOUNT/$3" "$4" < "$pipe.in" > "$pipe.out" &
    exec {in}> "$pipe.in" {out}< "$pipe.out"
    FD_IN[$name]=$in FD_OUT[$name]=$out
    fd_answers "$name" ok open
}

fd_send() {
    echo "$2" >&"${FD_IN[$1]}"
}

# fd_answers NAME WANTED WHAT
fd_answers() {
    local answer
    read -r -t 90 -u "${FD_OUT[$1]}" answer || fail "$1: no answer to $3"
    expect_equal "$1: $3" "$answer" "$2"
}

# fd NAME COMMAND [WANTED]: the answer must be WANTED, or ok.
fd() {
    fd_send "$1" "$2"
    fd_answers "$1" "${3:-ok}" "$2"
}

# thin_file NODE NAME [SIZE]: a sparse file that is on the volume for good.
thin_file() {
    node_exec "$1" truncate --size "${3:-64M}" "$MOUNT/$2"
    node_exec "$1" sync "$MOUNT/$2"
}
