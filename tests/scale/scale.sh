# SPDX-License-Identifier: Apache-2.0
# shellcheck shell=bash
# Many nodes, volumes and exports, for tests/scale and tests/bench/scale: source this file inside contain.
# shellcheck disable=SC2016 # scripts for a node's shell get their values as arguments
. "$REPOSITORY/tests/cluster/prologue.sh"
. "$REPOSITORY/tests/bench/measure.sh"

# --- what the daemons use ------------------------------------------------------------------------

# daemon_pids NODE [NAME]: the node's lunfsd processes, as seen from outside the node.
daemon_pids() {
    pgrep --ns "$(node_pid "$1")" --nslist pid --runstates R,S,D "^${2:-lunfsd}"
}

# sum_of PATTERN FILE...: of the second word of the matching lines.
sum_of() {
    { cat "${@:2}" 2> /dev/null || true; } | awk -v pattern="$1" '$1 ~ pattern { sum += $2 } END { printf "%.0f", sum }'
}

# daemon_sum NODE PATTERN GLOB: sum_of these files below /proc/PID of each lunfsd process.
daemon_sum() {
    local pid files=()
    for pid in $(daemon_pids "$1"); do
        mapfile -t -O "${#files[@]}" files < <(compgen -G "/proc/$pid/$3")
    done
    sum_of "$2" "${files[@]}"
}

daemon_memory_mib() {
    echo $(($(daemon_sum "$1" '^Rss(Anon|Shmem):' status) / 1024))
}

daemon_threads() {
    daemon_sum "$1" '^Threads:' status
}

worker_descriptors() {
    find "/proc/$(daemon_pids "$1" lunfsd-worker)/fd" -mindepth 1 | wc -l
}

worker_aio_contexts() {
    grep -c '/\[aio\]' "/proc/$(daemon_pids "$1" lunfsd-worker)/maps"
}

# The LUNs are files that are read and written directly, and an idle daemon transfers single blocks.
activity() {
    local pids
    mapfile -t pids < <(daemon_pids "$1")
    echo "$(clock_ms) $(cpu_ns "${pids[@]}") $(daemon_sum "$1" '^voluntary_ctxt' 'task/*/status')" \
        "$(daemon_sum "$1" '^(read|write)_bytes:' io)"
}

# idle_rates NODE SECONDS: "CPU_MS WAKE_UPS LUN_REQUESTS", each for a second, of all its daemons.
idle_rates() {
    local before
    before=$(activity "$1")
    sleep "$2"
    echo "$before $(activity "$1")" |
        awk '{ s = ($5 - $1) / 1000; printf "%.1f %.0f %.0f\n", ($6 - $2) / 1e6 / s, ($7 - $3) / s, ($8 - $4) / 4096 / s }'
}

# lock_messages NODE...: sent by their present workers for $MOUNT.
lock_messages() {
    local node
    for node in "$@"; do node_exec "$node" lunfs info "$MOUNT" --json; done | jq -s 'map(.locks.messages_sent) | add'
}

# --- nodes ---------------------------------------------------------------------------------------

# at_once FUNCTION ARGUMENT...: calls it with each argument in parallel; fails if one call does.
at_once() {
    local argument pid pids=() status=0
    for argument in "${@:2}"; do
        "$1" "$argument" &
        pids+=($!)
    done
    for pid in "${pids[@]}"; do wait "$pid" || status=1; done
    return "$status"
}

sees_members() {
    [ "$(lunfs_nodes_json "$1" | jq '[.nodes[] | select(.member)] | length')" = "$2" ]
}

# worker_crash NODE: returns when the worker has ended.
worker_crash() {
    local pid
    pid=$(daemon_pids "$1" lunfsd-worker)
    kill -KILL "$pid"
    wait_until 60 "the worker of $1 to end" not test -e "/proc/$pid"
}

# files_create NODE COUNT: in a directory with the node's name. The node keeps their locks.
files_create() {
    node_exec "$1" sh -c 'mkdir "$1" && cd "$1" && for i in $(seq "$2"); do echo "$i" > "$i"; done && sync .' \
        sh "$MOUNT/$1" "$2"
}

# files_verify NODE CREATOR COUNT
files_verify() {
    node_exec "$1" sh -c 'cd "$1" && [ "$(seq "$2" | xargs cat)" = "$(seq "$2")" ]' sh "$MOUNT/$2" "$3"
}

# file_append NODE FILE: waits until the node has the file's lock.
file_append() {
    echo "$1" >> "$(node_path "$1")/$2"
}

# --- volumes -------------------------------------------------------------------------------------

# on_volume NUMBER COMMAND...: with that volume as $LUN and $MOUNT.
on_volume() {
    LUN=$RUN_DIR/lun$1 MOUNT=$RUN_DIR/mount$1 "${@:2}"
}

# volume_make: with the 32 slots that a volume of real size has by default.
volume_make() {
    mkdir -p "$MOUNT"
    rm -f "$LUN"
    truncate --size 8G "$LUN"
    lunfs_format --slots 32 --journal-size 8M
}

# --- exports -------------------------------------------------------------------------------------

FLEET_SOCKETS=$RUN_DIR/s

# exports_create NODE COUNT [SIZE]: thin disks.
exports_create() {
    seq -f "$MOUNT/disk%.0f" "$2" | node_exec "$1" xargs -d '\n' truncate --size "${3:-1M}"
    seq "$2" | node_exec "$1" xargs -P 4 -I @ lunfs export create "$MOUNT/disk@" --socket "$FLEET_SOCKETS@" > /dev/null
}

# exports_delete NODE COUNT
exports_delete() {
    seq "$2" | node_exec "$1" xargs -P 4 -I @ lunfs export delete "$MOUNT/disk@"
}

# exports_count NODE [CONDITION]: those that `lunfs export list` shows.
exports_count() {
    node_exec "$1" lunfs export list "$MOUNT" --json | jq "[.exports[] | select(${2:-true})] | length"
}

# fleet_start COUNT: a front end for each export (tests/vhost/fleet.c).
fleet_start() {
    rm -f "$RUN_DIR/fleet.in" "$RUN_DIR/fleet.out"
    mkfifo "$RUN_DIR/fleet.in" "$RUN_DIR/fleet.out"
    "$TESTS/vhost_fleet" "$FLEET_SOCKETS" "$1" < "$RUN_DIR/fleet.in" > "$RUN_DIR/fleet.out" &
    FLEET_PID=$!
    exec {FLEET_IN}> "$RUN_DIR/fleet.in" {FLEET_OUT}< "$RUN_DIR/fleet.out"
}

# fleet_round: writes and verifies every disk; prints how many front ends had to reconnect.
fleet_round() {
    local answer=
    echo >&"$FLEET_IN"
    read -r -u "$FLEET_OUT" answer || true
    [[ $answer == verified* ]] || fail "front ends: $answer"
    echo "${answer##* }"
}

fleet_stop() {
    exec {FLEET_IN}>&- {FLEET_OUT}<&-
    wait "$FLEET_PID"
}

# limit_as_unit: no more descriptors than lunfs-volume@.service allows.
limit_as_unit() {
    local most
    most=$(sed -n 's/^LimitNOFILE=//p' "$REPOSITORY/fs/system/lunfs-volume@.service")
    [ "$(ulimit -H -n)" -le "$most" ] || ulimit -n "$most"
}
