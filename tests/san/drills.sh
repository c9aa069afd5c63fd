# SPDX-License-Identifier: Apache-2.0
# shellcheck shell=bash
# Drills: each causes a fault of faults.sh under load, checks that it took effect, and ends it. `drill` then requires that
# every stream continues without an error. No drill mounts, restarts or repairs anything on a running host.
# A sleep here is the length of a fault.

# step NAME COMMAND...: a test case that the following ones depend on. A failure ends the run.
step() {
    local host
    note "$1" > /dev/null
    test_case "san: $1" "${@:2}"
    [ "$TEST_STATUS" -ne 0 ] || return 0
    for host in "${HOSTS[@]}"; do
        ! vm_is_on "$host" || on "$host" timeout 20 sh -c \
            "lunfs nodes $VOLUME; multipath -ll; nvme list-subsys; ps -e -o pid,stat,wchan:20,args; tail -n 30 /run/lunvm/*/log" > "$LOGS/$host.state" || true
        grep -aE 'lunfs[a-z.-]*\[' "$LOGS/$host.console" | tail -n 12 | sed "s/^/# $host: /" || true
    done
    echo "# logs: $LOGS"
    exit 1
}

# drill NAME FUNCTION [ARGUMENT...]
drill() { step "$1" _drill "${@:2}"; }

_drill() {
    local host
    load_mark
    : > "$RUN_DIR/may-be-fenced"
    "$@"
    note "the fault is over"
    load_continues
    for host in "${HOSTS[@]}"; do paths_await "$host"; done
    streams_are_direct
    load_report
    _none_was_fenced
}

_may_be_fenced() { printf '%s\n' "$@" >> "$RUN_DIR/may-be-fenced"; }

# A host that is fenced rejoins, and its load continues, so only the logs tell.
_none_was_fenced() {
    local host
    for host in "${HOSTS[@]}"; do
        grep -qx "$host" "$RUN_DIR/may-be-fenced" || ! since_mark "$host.console" | grep -a 'the mount has ended' ||
            fail "$host was put out of the cluster"
    done
}

# path_is_lost silent|down PORTAL HOST...: the load continues on the other path.
path_is_lost() {
    local host
    for host in "${@:3}"; do "path_$1" "$host" "$2"; done
    for host in "${@:3}"; do paths_await "$host" $(($(paths_configured "$host") - 1)); done
    load_continues
    for host in "${@:3}"; do path_back "$host" "$2"; done
}

# path_is_added HOST: the load continues when the new path is the only one.
path_is_added() {
    path_add "$1"
    paths_await "$1"
    load_continues "$1"
    path_down "$1" b
    path_down "$1" a
    paths_await "$1" 1
    load_continues "$1"
    paths back "$1"
}

_probe_saw() { since_mark "$1.probe" | matches "^$2"; }

# lun_stalls held|failing SECONDS HOST...: all their paths are away for so long. "held" makes the paths silent, so I/O is
# held throughout with NO_PATH=queue, and until the initiator's timeouts with NO_PATH=fail.
lun_stalls() {
    local how=$1 seconds=$2 host
    shift 2
    # The paths take up to 30 s more to return, and stall-grace is 90 s.
    [ "$seconds" -lt 60 ] || [ $# -eq "$HOST_COUNT" ] || _may_be_fenced "$@"
    if [ "$how" = held ]; then
        paths silent "$@"
        sleep "$seconds"
        paths back "$@"
    else
        each lun_fail "$@"
        for host in "$@"; do await 60 "reads of $host to fail" _probe_saw "$host" failing; done
        sleep "$seconds"
        each lun_restore "$@"
    fi
    for host in "$@"; do
        await "$PATIENCE" "the LUN to return to $host" _probe_saw "$host" back
        [ "$how/$NO_PATH" != held/queue ] || ! _probe_saw "$host" failing || fail "the multipath layer of $host did not queue"
    done
}

# controller_fails_over SECONDS
controller_fails_over() {
    local host
    controller_fail "$1"
    for host in "${HOSTS[@]}"; do paths_await "$host" 1; done
    load_continues
    controller_back
}

_writer_waited() { since_mark "$1.writer" | awk -v least="$2" '$1 == "acked" && $4 >= least { found = 1 } END { exit !found }'; }

# backend_is_slow SECONDS_A_WRITE SECONDS
backend_is_slow() {
    backend_slow "$1"
    sleep "$2"
    backend_slow 0
    await "$PATIENCE" "a slow write of h1 to end" _writer_waited h1 $(($1 * 1000))
}

# pool_runs_full SECONDS: a write that needs space waits for so long, and succeeds once the pool has grown.
pool_runs_full() {
    local writer grown_ms file=$VOLUME/needs-space.$SECONDS
    pool_fill
    on h1 flock "$file" dd if=/dev/urandom "of=$file" bs=256k count=1 oflag=direct conv=fsync status=none &
    writer=$!
    sleep "$1"
    kill -0 "$writer" 2> /dev/null || fail "a write that needs space did not wait for it"
    pool_grow
    grown_ms=$(clock_ms)
    wait "$writer" || fail "the write that waited for space failed"
    echo "the write ended $(($(clock_ms) - grown_ms)) ms after the pool had grown"
}

# _is_taken_over HOST: another host writes a file whose lock it holds, which needs a fence and a recovery.
_is_taken_over() {
    local begin other
    begin=$(clock_ms)
    other=$(host_after "$1")
    on "$other" timeout "$PATIENCE" sh -c "echo $other >> $VOLUME/$1.held && sync $VOLUME/$1.held" || fail "$other cannot write a file of $1"
    echo "$other wrote a file of $1 after $(($(clock_ms) - begin)) ms"
    # shellcheck disable=SC2046 # names
    load_continues $(hosts_but "$1")
}

_hold_a_lock() { on "$1" sh -c "echo $1 >> $VOLUME/$1.held && sync $VOLUME/$1.held"; }

# host_loses_power HOST: the others recover it. It boots, mounts from fstab, and its load is started again.
host_loses_power() {
    local stream
    _hold_a_lock "$1"
    host_power_off "$1"
    _is_taken_over "$1"
    for stream in $(streams_of "$1"); do stream_verify "$stream" "$(host_after "$1")"; done
    host_power_on "$1"
    load_start "$1"
}

# host_is_frozen HOST: until the others have fenced and recovered it. Its load must continue when it wakes.
host_is_frozen() {
    _may_be_fenced "$1"
    _hold_a_lock "$1"
    host_freeze "$1"
    _is_taken_over "$1"
    host_wake "$1"
}

# worker_is_killed HOST, daemon_restarts HOST
worker_is_killed() {
    _may_be_fenced "$1"
    on "$1" pkill -KILL -x lunfsd-worker
}

daemon_restarts() {
    _may_be_fenced "$1"
    on "$1" lunfs restart "$VOLUME"
}

# corosync_restarts HOST: as a package upgrade does it.
corosync_restarts() { on "$1" systemctl restart corosync; }

# switch_reboots SECONDS: the cluster network is away for all hosts.
switch_reboots() {
    # Two hosts both keep quorum, so network-grace runs out.
    [ "$HOST_COUNT" -ne 2 ] || [ "$1" -lt 300 ] || _may_be_fenced h2
    switch_off main
    sleep "$1"
    switch_on main
}
