# SPDX-License-Identifier: Apache-2.0
# shellcheck shell=bash
# Migratable exports of the file $disk on the nodes of lunfs.sh: source this file after it.

disk=

# export_on NODE [OPTION...]: its socket is $RUN_DIR/NODE.sock.
export_on() {
    node_exec "$1" lunfs export create "$disk" --migratable --socket "$RUN_DIR/$1.sock" "${@:2}" > /dev/null
}

unexport_on() {
    local node
    for node in "$@"; do node_exec "$node" lunfs export delete "$disk"; done
}

# export_shows NODE JQ_CONDITION
export_shows() {
    node_exec "$1" lunfs export list "$MOUNT" --json 2> /dev/null |
        jq -e --arg file "$disk" ".exports[] | select(.file == \$file) | $2" > /dev/null
}

# expect_ownership NODE owner|standby|waiting|refused
expect_ownership() {
    wait_until 60 "the export of $1 to show '$2'" export_shows "$1" ".ownership == \"$2\""
}

# The export has handled the end of its front end.
expect_disconnected() {
    wait_until 60 "the front end of $1 to be gone" export_shows "$1" '.connected == false'
}

# has_new_worker NODE OLD_WORKER: it also answers requests.
has_new_worker() {
    local worker
    worker=$(lunfs_worker "$1")
    [ -n "$worker" ] && [ "$worker" != "$2" ] &&
        node_exec "$1" lunfs export list "$MOUNT" --json > /dev/null 2>&1
}

# crash_worker NODE: returns when the next worker has restored the export.
crash_worker() {
    local old
    old=$(lunfs_worker "$1")
    lunfs_kill_worker "$1"
    wait_until 90 "$1 to rejoin" has_new_worker "$1" "$old"
    wait_until 60 "the export of $1 to be restored" export_shows "$1" .migratable
}
