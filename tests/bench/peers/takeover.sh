# SPDX-License-Identifier: Apache-2.0
# shellcheck shell=bash
# The takeover table of `make bench-peers`. In each run h3 loses power while it holds an image on every volume, so all
# volumes see the same failure. h1 waits to take the images over, and h2 works on files of its own.

TAKEOVER_ROWS=("reservations lunfs, persistent reservations (iSCSI)" "lunfs lunfs, fence command"
    "lease lunfs, lease (\`lease-unsafe\`, because virtio-blk has no time limit)"
    "gfs2 GFS2, the same fence command" "ocfs2 OCFS2, the same fence command")
TAKEOVER_TARGETS=("${TAKEOVER_ROWS[@]%% *}")

_array_volume_mount() {
    call "$1" peers array_connect
    volumes_mount "$1" reservations
}

_array_volume_start() {
    local host
    array_await
    for host in "${HOSTS[@]}"; do _array_volume_mount "$host"; done
}

_lease_volume_start() {
    local host
    on h1 peers volume_format lease
    for host in "${HOSTS[@]}"; do volumes_mount "$host" lease; done
}

# The array boots only now, because it would cost CPU time during the other tables. A volume that fails costs only its row.
takeover_prepare() {
    attempt "booting the array" array_boot
    attempt "the volume with a lease" _lease_volume_start
    attempt "the volume on the array" _array_volume_start
}

_victim_return() {
    host_boot h3
    host_join h3
    attempt "mounting on h3 again" volumes_mount h3 "${FILE_SYSTEMS[@]}" lease
    attempt "the array's volume on h3 again" _array_volume_mount h3
}

# _background NAME HOST JOB PATH ARGUMENT...: its output goes to $NOTES/NAME, and if it succeeds the time to $NOTES/NAME.end.
_background() {
    : > "$NOTES/$1"
    { JOB_LIMIT=$((3 * JOB_LIMIT)) call "$2" workload "${@:3}" && clock_ms > "$NOTES/$1.end"; touch "$NOTES/$1.done"; } >> "$NOTES/$1" 2>&1 &
}

_ready_await() {
    wait_until "$JOB_LIMIT" "the job $1 to be ready" test -s "$NOTES/$1"
    [ "$(cat "$NOTES/$1")" = ready ] || fail "$1: $(cat "$NOTES/$1")"
}

_all_are_done() {
    local target
    for target in "${TAKEOVER_TARGETS[@]}"; do
        [ ! -e "$NOTES/$target.started" ] || [ -e "$NOTES/$target.$1.done" ] || return
    done
}

_jobs_start() {
    local folder=/mnt/$1/takeover-$RUN name
    # Without -p: this fails unless both have the volume mounted.
    call h3 mkdir "$folder" "$folder/victim"
    call h2 mkdir "$folder/survivor"
    _background "$1.take" h1 take "$folder/victim" 100 0 2 10.78.0.1
    _background "$1.hold" h3 hold "$folder/victim" 1 1 2 10.78.0.1
    _background "$1.writes" h2 survive-writes "$folder/survivor" 100
    _background "$1.names" h2 survive-names "$folder/survivor" 500
    for name in take hold writes names; do _ready_await "$1.$name"; done
    touch "$NOTES/$1.started"
}

# _jobs_record KILLED_MS: what the jobs on $TARGET have measured. A job that failed leaves no sample.
_jobs_record() {
    local name notes
    [ -e "$NOTES/$TARGET.started" ] || return 0
    for name in take writes names; do
        notes=$NOTES/$TARGET.$name
        if [ ! -e "$notes.end" ]; then
            failure_note "takeover on $TARGET, job $name: $(cat "$notes")"
        elif [ "$(cat "$notes.end")" -le "$1" ]; then
            failure_note "takeover on $TARGET: the job $name ended before h3 lost power"
        elif [ "$name" = take ]; then
            record take s "1 $(($(cat "$notes.end") - $1))e-3 0"
        else
            record "$name" s "$(tail -n 1 "$notes")"
        fi
    done
}

takeover_run() {
    local target killed_ms
    NOTES=$RUN_DIR/takeover-$RUN
    mkdir "$NOTES"
    vm_is_on h3 || _victim_return
    call h2 rm -f /run/peers-stop
    for target in "${TAKEOVER_TARGETS[@]}"; do attempt "takeover on $target, run $RUN" _jobs_start "$target"; done
    sleep 1 # the survivor's first rounds
    killed_ms=$(clock_ms)
    host_power_off h3
    wait_until "$JOB_LIMIT" "every takeover" _all_are_done take || true
    call h2 touch /run/peers-stop
    wait_until 30 "the survivors to stop" _all_are_done writes || true
    wait_until 30 "the survivors to stop" _all_are_done names || true
    for TARGET in "${TAKEOVER_TARGETS[@]}"; do _jobs_record "$killed_ms"; done
}

takeover_print() {
    local row target
    table_head "A host loses power, s" "until its file is writable" "a survivor's longest write" "its longest create, fsync and unlink"
    for row in "${TAKEOVER_ROWS[@]}"; do
        target=${row%% *}
        echo "| ${row#* } | $(cell take "$target") | $(cell writes "$target") | $(cell names "$target") |"
    done
    cat << END

All five volumes see the same power failure, so their recoveries share the survivors' CPUs. A file is writable when another host has its
fcntl lock, has read what the victim had synced, and has synced a write. The fence command only confirms that the host is off; a real one adds its own time.
The survivor writes to an image of its own every 0.1 s, and creates a file in a directory of its own every 0.5 s.
With the default timeouts of an iSCSI LUN, a lease takes half an hour or more for each path.
END
}
