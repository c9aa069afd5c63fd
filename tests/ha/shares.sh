# SPDX-License-Identifier: Apache-2.0
# shellcheck shell=bash
# Nodes on one LUN of limited capacity, for the tests of I/O shares: source this file after lunfs.sh.

# slow_lun_start NODE...: a cluster with a fresh volume, not mounted yet. All nodes reach the LUN
# through one lun_proxy, so they compete for its capacity.
slow_lun_start() {
    lun_make 1024
    lunfs_format -L test
    mkdir "$RUN_DIR/array"
    "$BUILD/tests/lun_proxy" "$LUN" "$RUN_DIR/array" "$RUN_DIR/array-writes"
    LUN=$RUN_DIR/array/lun
    cluster_start main "$@"
}

slow_lun_rate() { # REQUESTS_A_SECOND, or 0 for no limit
    echo "rate $1" > "$RUN_DIR/array/control"
}

slow_lun_stop() {
    slow_lun_rate 0
    lunfs_stop_all
    umount "$RUN_DIR/array"
}

# disk_export NODE NAME [OPTION...]: a written disk, exported at $RUN_DIR/NAME.sock.
disk_export() {
    node_exec "$1" test -e "$MOUNT/$2" ||
        node_exec "$1" dd if=/dev/zero of="$MOUNT/$2" bs=1M count=4 oflag=direct conv=fsync status=none
    node_exec "$1" lunfs export create "$MOUNT/$2" --socket "$RUN_DIR/$2.sock" "${@:3}" > /dev/null
}

# disk_load NAME DEPTH QUEUES SECONDS: random reads of 4 KiB; prints their rate first.
disk_load() {
    exec "$BUILD/tests/vhost_load" "$RUN_DIR/$1.sock" randread 4096 "$2" "$3" "$4"
}

exports_json() { # NODE
    node_exec "$1" lunfs export list "$MOUNT" --json
}

exports_show() { # NODE JQ_CONDITION
    exports_json "$1" | jq -e "$2" > /dev/null
}

threshold_reaches() { # NODE MS
    wait_until 20 "a threshold of $2 ms on $1" exports_show "$1" ".io_control.threshold_ms == $2"
}
