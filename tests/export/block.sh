# SPDX-License-Identifier: Apache-2.0
# shellcheck shell=bash
# What the tests of block exports share: source this file after prologue.sh, in a machine.

. "$REPOSITORY/tests/export/monitor.sh"

WANTED_CASES=("$@")

# The harness's limits are meant for a real processor.
eval "wait_natively$(declare -f wait_until | sed '1s/^wait_until//')"
wait_until() {
    wait_natively $(($1 < 60 ? $1 * 10 : $1 * 2)) "${@:2}"
}

# block_case FUNCTION TITLE: unless the command line names only others. The logs die with the machine.
block_case() {
    local log
    [[ ${#WANTED_CASES[@]} -eq 0 || " ${WANTED_CASES[*]} " == *" $1 "* ]] || return 0
    test_case "Linux $(uname -r): $2" "$1"
    [ "$TEST_STATUS" -ne 0 ] || return 0
    for log in "$RUN_DIR"/n?/log/lunfs; do tail -n 6 "$log" | sed 's/^/# /'; done
    dmesg | tail -n 5 | sed 's/^/# /'
}

is_direct() { [ "$BLOCK_DRIVER" = direct ]; }

load_driver() {
    if is_direct; then
        [ -e /dev/lunfs-direct ] || insmod "${MODULE_TREE%/*}/direct/lunfs_direct.ko"
    else
        modprobe --dirname "$MODULE_TREE" ublk_drv
    fi
}

# Routes need a block device, and a mount holds its LUN exclusively.
two_nodes_start() {
    modprobe --dirname "$MODULE_TREE" -a fuse veth bridge loop
    [[ $(uname -r) == 6.1.* ]] || modprobe --dirname "$MODULE_TREE" ublk_drv
    load_driver
    truncate -s 640M "$LUN"
    lunfs_format -N 3 -J 8M
    if is_direct; then
        declare -gA LOOPS=([n1]=$(device_make "$LUN") [n2]=$(device_make "$LUN"))
        # shellcheck disable=SC2317 # called by lunfs.sh
        lun_path() { echo "${LOOPS[$1]}"; }
        MOUNT_OPTIONS+=,lease-unsafe
    fi
    cluster_start main n1 n2
    lunfs_mount n1
    lunfs_mount n2
}

# says TEXT COMMAND...: the command fails, and prints this text.
says() {
    local output
    ! output=$("${@:2}" 2>&1) || fail "'${*:2}' succeeded: $output"
    [[ $output == *"$1"* ]] || fail "'${*:2}' printed '$output', not '$1'"
}

# io NODE PATH COMMAND...: qemu-io on a raw disk. It fails if a command does.
io() {
    local command commands=()
    for command in "${@:3}"; do commands+=(-c "$command"); done
    node_exec "$1" qemu-io -f raw -t none "${commands[@]}" "$2" > "$RUN_DIR/io.$BASHPID" 2>&1 ||
        { cat "$RUN_DIR/io.$BASHPID" && return 1; }
}

# shows NODE LINK JQ_CONDITION
shows() {
    node_exec "$1" lunfs export list "$MOUNT" --json 2> /dev/null |
        jq -e --arg link "$2" ".exports[] | select(.block == \$link) | $3" > /dev/null
}

is_new_worker() {
    local worker
    worker=$(lunfs_worker "$1")
    [ -n "$worker" ] && [ "$worker" != "$2" ]
}

# kill_worker NODE [LINK]: returns when the next worker has the export.
kill_worker() {
    local old
    old=$(lunfs_worker "$1")
    node_exec "$1" kill -KILL "$old"
    wait_until 200 "a new worker on $1" is_new_worker "$1" "$old"
    [ $# -eq 1 ] || wait_until 200 "the export to be restored" shows "$1" "$2" .block_device
}

kernel_is_sound() {
    ! dmesg | grep -E 'WARNING:|BUG:|Oops' || fail "the kernel has complained"
}

# --- a writer that verifies (churn.c) --------------------------------------------------------------

# churn_start NODE LINK: on the first 4 MiB.
churn_start() {
    churned=("$@")
    : > "$RUN_DIR/progress"
    node_exec "$1" "$TESTS/churn" "$2" 4 "$RUN_DIR/progress" &
    churn=$!
}

# The machine has only one.
churn_signal() { kill "-$1" "$(pgrep -x churn)"; }

churn_has_passed() {
    kill -0 "$churn" || { echo "the writer has failed" && exit 1; }
    [ "$(stat -c %s "$RUN_DIR/progress")" -gt "$1" ]
}

churn_continues() {
    wait_until 100 "the writer to continue" churn_has_passed $(($(stat -c %s "$RUN_DIR/progress") + 8))
}

# Its next writes go from the kernel to the LUN.
churn_is_direct() {
    local count
    churn_continues
    count=$(node_exec "${churned[0]}" lunfs export list "$MOUNT" --json | jq '.exports[0].direct_writes')
    wait_until 100 "direct writes" shows "${churned[@]}" ".direct and .direct_writes > $count + 20"
}

churn_stop() {
    churn_signal TERM
    wait "$churn" || fail "the writer has failed"
}
