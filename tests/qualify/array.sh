# SPDX-License-Identifier: Apache-2.0
# shellcheck shell=bash
# Hosts on loop devices behind faulty_array.c: source this file. The script's argument selects cases by their names.
. "$REPOSITORY/tests/qualify/hosts.sh"
. "$REPOSITORY/tests/lib/loops.sh"

PROGRAM=$BUILD/tests/lunfs_on_faulty_array
ONLY=${1:-}
export ARRAY_STATE=state ARRAY_FAULT=none
mkdir "$RUN_DIR/memory"
mount -t tmpfs memory "$RUN_DIR/memory" # holds a file of 64 TiB

# array [SIZE [HOSTS [SECTOR]]]
array() {
    local host
    cd "$(mktemp -d "$RUN_DIR/memory/XXXXXX")" || exit
    truncate -s 1M state
    truncate -s "${1:-64M}" lun
    for host in $(seq "${2:-2}"); do DISKS[host]=$(device_make lun --sector-size "${3:-512}"); done
    trap 'losetup --detach "${DISKS[@]}"; rm lun' EXIT
}

has_no_keys() { cmp -s -n 64 state /dev/zero; }

is_clean() {
    has_no_keys || fail "keys remain: $(od -A n -t x8 -N 64 state)"
    cp --sparse=always lun copy
    expect_equal "the blocks with data" "$(stat -c %b copy)" 0
}

# The cases mostly wait, so some run side by side.
run() {
    [[ $1 =~ $ONLY ]] || return 0
    [ "$(jobs -r | wc -l)" -lt 4 ] || wait -n
    {
        test_case "qualify: $1" "${@:2}" > "$RUN_DIR/$1.result"
        flock "$RUN_DIR/memory" cat "$RUN_DIR/$1.result"
    } &
}
