# SPDX-License-Identifier: Apache-2.0
# shellcheck shell=bash
# qemu-io as a writer: QEMU's own block layer, with its image locks and O_DIRECT, and no guest.
# Source this file after prologue.sh.

# Write N goes to a block of its own, far from the last one, so each is a first write.
_qemu_command() {
    echo "$1 -P $(($2 % 255 + 1)) $(($2 * 7919 % 262144 * 4096)) 4096"
}

_qemu_commands() {
    local n=0
    while [ ! -e "$RUN_DIR/$1.stop" ] && [ "$n" -lt 262144 ]; do
        _qemu_command write $((n++))
        read -r -u 3 _
        read -r -t 0.01 -u 3 _ || true # the pause
    done
}

# qemu_writer_start NODE FILE FORMAT: writes to a new thin image of 1 GiB, one request at a time
# with a short pause, and never flushes. QEMU_WRITER_PID is what to wait for.
qemu_writer_start() {
    local log=$RUN_DIR/$2.log turns=$RUN_DIR/$2.turns
    node_exec "$1" qemu-img create -q -f "$3" "$MOUNT/$2" 1G
    node_exec "$1" sync "$MOUNT/$2"
    mkfifo "$turns"
    # shellcheck disable=SC2094 # each answer gives the next command its turn
    _qemu_commands "$2" 3< "$turns" |
        node_exec "$1" qemu-io -f "$3" -t none "$MOUNT/$2" 2>&1 | tee "$log" |
        grep --line-buffered -E 'ops;|failed' > "$turns" &
    # shellcheck disable=SC2034 # for the caller
    QEMU_WRITER_PID=$!
}

qemu_writer_count() {
    grep -c 'wrote 4096/4096' "$RUN_DIR/$1.log" || true
}

_qemu_writer_has_passed() {
    [ "$(qemu_writer_count "$1")" -gt "$2" ] || grep failed "$RUN_DIR/$1.log"
}

qemu_writer_advances() {
    wait_until 60 "writes to $1" _qemu_writer_has_passed "$1" $(($(qemu_writer_count "$1") + 2))
    ! grep failed "$RUN_DIR/$1.log" || fail "QEMU got an error on $1"
}

qemu_writer_stop() {
    touch "$RUN_DIR/$1.stop"
}

# qemu_writer_longest_ms FILE FIRST: of one write after the first FIRST, as qemu-io has timed it.
qemu_writer_longest_ms() {
    sed -n 's/.* and \([0-9.]*\) ops\/sec.*/\1/p' "$RUN_DIR/$1.log" | tail -n "+$(($2 + 1))" |
        sort -g | awk 'NR == 1 { printf "%d\n", 1000 / $1 }'
}

# qemu_writer_verify NODE FILE FORMAT: each acknowledged write is in the image.
qemu_writer_verify() {
    local n count
    count=$(qemu_writer_count "$2")
    for ((n = 0; n < count; n++)); do _qemu_command read "$n"; done |
        node_exec "$1" qemu-io -r -f "$3" -t none "$MOUNT/$2" > "$RUN_DIR/$2.read" 2>&1
    ! grep failed "$RUN_DIR/$2.read" || fail "writes to $2 are lost"
    expect_equal "blocks read of $2" "$(grep -c 'read 4096/4096' "$RUN_DIR/$2.read")" "$count"
    echo "$2: $count writes, all there"
}
