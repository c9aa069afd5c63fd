# SPDX-License-Identifier: Apache-2.0
# shellcheck shell=bash
# Machines whose guest is the payload (payload.h), on nodes of cluster.sh with the host's own /dev/kvm:
# source this file after tests/cluster/prologue.sh. $vm is the machine's directory.

PAYLOAD=$BUILD/tests/payload.rom
vm="$MOUNT/vm-büro 1"

has_kvm() { [ -c /dev/kvm ] && { : <> /dev/kvm; } 2> /dev/null; }

# kvm_case NAME FUNCTION...: a test case that is skipped where there is no KVM.
kvm_case() {
    if has_kvm; then
        test_case "$@"
    else
        echo "skip $1 # this host has no /dev/kvm"
        # shellcheck disable=SC2034 # for callers that stop after a failed case
        TEST_STATUS=0
    fi
}

# payload_ask NODE ORDER: prints the guest's answer; fails if it has found something wrong.
payload_ask() {
    local line mark=$RANDOM$RANDOM is_ours=0 said typed
    local keys=$RUN_DIR/keys.$mark
    mkfifo "$keys"
    # shellcheck disable=SC2094 # a FIFO
    exec {said}< <(node_exec "$1" lunvm console "$vm" < "$keys") {typed}> "$keys"
    rm "$keys"
    printf 'mark 1%s\n%s\n' "$mark" "$2" >&"$typed"
    while read -r -t 60 -u "$said" line; do
        [[ $line != *WRONG* && $line != *" wrong "[1-9]* ]] || fail "the guest says: $line"
        [ "$is_ours" -eq 0 ] || break
        [ "$line" != "done mark 1$mark" ] || is_ours=1
    done
    exec {said}<&- {typed}>&-
    [[ $line == done* ]] || fail "the guest has not answered '$2'"
    echo "${line:5}"
}

# payload_figure NODE NAME: one number of its report.
payload_figure() {
    payload_ask "$1" report | sed -E "s/.*$2 ([0-9]+).*/\1/"
}

# payload_advances NODE NAME BY: until that number has grown so much.
payload_advances() {
    local first now end=$((SECONDS + 60))
    first=$(payload_figure "$1" "$2")
    now=$first
    while [ "$now" -lt $((first + $3)) ]; do
        [ "$SECONDS" -lt "$end" ] || fail "the guest's $2 have come from $first to $now"
        now=$(payload_figure "$1" "$2")
    done
}

# payload_verify_disk FILE RECORDS: a raw disk has the last 64 of so many records, each in its block.
payload_verify_disk() {
    dd if="$1" bs=256k count=1 iflag=direct status=none | od -A n -v -t u8 -w4096 | awk -v last="$2" '
        $1 != NR - 1 || $2 % 64 != $1 || $2 > last || $2 <= last - 64 || $3 != $1 + $2 + 1819635302 {
            print "block", NR - 1, "has", $1, $2, $3, "after", last, "records"; bad = 1 }
        END { exit bad || NR != 64 }'
}

# machine_state NODE: "running on n1", "off" ...
machine_state() {
    node_exec "$1" lunvm show "$vm" | sed -n 's/^state *//p'
}

machine_is() {
    [ "$(machine_state "$1")" = "$2" ]
}

# machine_lacks_lock NODE: as that node sees it, the guest is there but its lock is free.
machine_lacks_lock() {
    node_exec "$1" lunvm show "$vm" | matches '^problem .*its host has left the volume'
}

# refuses WORDS COMMAND...: exit status 1, and the words stand in what it says.
refuses() {
    local said status=0
    said=$("${@:2}" 2>&1) || status=$?
    [[ $status -eq 1 && $said == *"$1"* ]] || fail "'${*:2}' exits $status, and says: $said"
}
