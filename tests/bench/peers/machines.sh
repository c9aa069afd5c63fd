# SPDX-License-Identifier: Apache-2.0
# shellcheck shell=bash
# The hosts of `make bench-peers`: those of the SAN harness, with GFS2, OCFS2 and one more LUN for each volume.
# Such a LUN is a file in memory that all hosts have as a virtio disk. QEMU reaches it in one of two ways:
#
#     unthrottled    virtio-blk ─ raw ─ the file
#     san            virtio-blk ─ raw ─ bandwidth limit of the host ─ NBD ─ nbdkit's delay ─ the file

PEERS=$REPOSITORY/tests/bench/peers
# shellcheck disable=SC2034 # for tests/san/machines.sh
IMAGES=$BUILD/bench-peers MORE_PACKAGES=("$PEERS/root-packages.list") MORE_MODULES=(gfs2 ocfs2 ocfs2_stack_user)
# shellcheck disable=SC2034
HOST_FILES=$RUN_DIR/host-files HOST_INIT=/usr/local/sbin/peers-init
LUN_FOLDER=$RUN_DIR/luns
LUN_GIB=4
FILE_MIB=64
FILE_SYSTEMS=(lunfs gfs2 ocfs2)
LUN_NAMES=(raw lvm "${FILE_SYSTEMS[@]}" lease)

# _serve_in_background SOCKET COMMAND...: until the run ends. The path of a socket must be short, hence the directory.
_serve_in_background() {
    (cd "$RUN_DIR" && "${@:2}" &) >> "$RUN_DIR/servers.log" 2>&1
    wait_until 60 "$2 to listen" test -S "$RUN_DIR/$1" || fail "$(cat "$RUN_DIR/servers.log")"
}

_luns_define() {
    local lun
    mkdir "$LUN_FOLDER"
    mount -t tmpfs -o "size=$((${#LUN_NAMES[@]} * LUN_GIB))g" luns "$LUN_FOLDER"
    MORE_HOST_OPTIONS=(-qmp "unix:qmp,server=on,wait=off" -object "throttle-group,id=link,x-bps-total=$((SAN_MIB << 20))")
    for lun in "${LUN_NAMES[@]}"; do
        truncate --size "$([ "$lun" = raw ] && echo "${FILE_MIB}M" || echo "${LUN_GIB}G")" "$LUN_FOLDER/$lun"
        MORE_HOST_OPTIONS+=(-blockdev "file,node-name=$lun-unthrottled,filename=$LUN_FOLDER/$lun,locking=off"
            -blockdev "nbd,node-name=$lun-nbd,server.type=unix,server.path=../nbd,export=$lun"
            -blockdev "throttle,node-name=$lun-san,throttle-group=link,file=$lun-nbd"
            -blockdev "raw,node-name=$lun,file=$lun-unthrottled"
            -device "virtio-blk-pci,drive=$lun,serial=$lun,share-rw=on,discard=off,write-zeroes=off")
    done
    _serve_in_background nbd nbdkit --foreground --unix nbd --filter=delay file "dir=$LUN_FOLDER" \
        "rdelay=${SAN_LATENCY_MS}ms" "wdelay=${SAN_LATENCY_MS}ms"
}

_host_files_define() {
    cp -r "$PEERS/host" "$HOST_FILES"
    gcc -static -O2 -s -D_GNU_SOURCE -I "$REPOSITORY" -o "$HOST_FILES/usr/local/sbin/workload" "$PEERS"/*.c -laio
    cp "$BUILD/tests/null_tree" "$HOST_FILES/usr/local/sbin"
}

# Answers fence-confirm on the hosts.
_power_state_serve() {
    (cd "$RUN_DIR" && _net socat TCP-LISTEN:7001,bind=10.78.0.254,fork,reuseaddr "EXEC:$PEERS/power-state" &) >> "$RUN_DIR/servers.log" 2>&1
}

# pace_set unthrottled|san: of all LUNs on all hosts, while they run.
pace_set() {
    local host request answers
    request=$(jq -nc --arg pace "$1" '{execute: "qmp_capabilities"}, {execute: "blockdev-reopen",
        arguments: {options: [$ARGS.positional[] | {driver: "raw", "node-name": ., file: "\(.)-\($pace)"}]}}' --args "${LUN_NAMES[@]}")
    for host in "${HOSTS[@]}"; do
        answers=$(cd "$RUN_DIR/$host" && _qmp "$request")
        [ "$(grep -c '"return"' <<< "$answers")" -eq 2 ] || fail "cannot set the pace of $host: $answers"
    done
}

# _qmp REQUESTS: prints the answers to these two.
_qmp() {
    local line count=0
    coproc QMP { socat - UNIX-CONNECT:qmp; }
    echo "$1" >&"${QMP[1]}"
    while [ "$count" -lt 2 ] && read -r -t 60 line <&"${QMP[0]}"; do
        [[ $line =~ ^\{\"(return|error)\" ]] || continue
        echo "$line"
        count=$((count + 1))
    done
    kill "$QMP_PID"
}

# The console tells without costing the host anything.
_has_booted() { awk '/==== power on/ { ready = 0 } /peers-init: ready/ { ready = 1 } END { exit !ready }' "$LOGS/$1.console"; }

# host_join HOST: waits until it has booted and is in the cluster of all three file systems.
host_join() {
    await 600 "$1 to boot" _booted_or_died "$1" _has_booted "$1"
    await 60 "$1 to answer; see $LOGS/$1.console" on "$1" true
    on "$1" peers cluster_start
}

_volume_mount() { on "$MOUNTING_HOST" peers volume_mount "$1" "${MOUNT_OPTIONS:-}"; }

# volumes_mount HOST VOLUME...: at the same time, because a mount mostly waits.
volumes_mount() { MOUNTING_HOST=$1 each _volume_mount "${@:2}"; }

_volume_format() {
    local -A host=([lunfs]=h1 [gfs2]=h2 [ocfs2]=h3)
    on "${host[$1]}" peers volume_format "$1"
}

machines_start() {
    local host
    _luns_define
    _host_files_define
    direct_module_define
    guest_define "$PEERS/guest-init" "$HOST_FILES/usr/local/sbin/workload"
    machines_define
    _power_state_serve
    # The limit of the run does not include the first build of the root image.
    SECONDS=0
    say "booting the hosts; their consoles are in $LOGS"
    for host in "${HOSTS[@]}"; do host_boot "$host"; done
    each host_join "${HOSTS[@]}"
    say "formatting and mounting"
    each _volume_format "${FILE_SYSTEMS[@]}"
    for host in "${HOSTS[@]}"; do volumes_mount "$host" "${FILE_SYSTEMS[@]}" null; done
}
