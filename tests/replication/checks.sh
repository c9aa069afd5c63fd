# SPDX-License-Identifier: Apache-2.0
# shellcheck shell=bash
# What the replication tests do and check. Source this file after sites.sh.
# shellcheck disable=SC2016

# replicate NODE SUBCOMMAND NAME [ARGUMENT...]: NAME is below the mount point.
replicate() {
    node_exec "$1" lunfs replicate "$2" "$MOUNT/$3" "${@:4}"
}

# status_of NODE NAME FILTER
status_of() {
    replicate "$1" status "$2" --json | jq -r "$3"
}

# refused PATTERN COMMAND...
refused() {
    local output
    if output=$("${@:2}" 2>&1); then fail "succeeded: ${*:2}"; fi
    grep -qE -- "$1" <<< "$output" || fail "expected '$1' from ${*:2}, got: $output"
}

# scribble NODE FILE OFFSET_MIB LENGTH_MIB
scribble() {
    dd if=/dev/urandom of="$(node_path "$1")/$2" bs=1M seek="$3" count="$4" conv=notrunc,fsync \
        iflag=fullblock status=none
}

# fingerprint NODE PATH: names, types, owners, modes, link targets, file times, attributes, contents.
fingerprint() {
    (
        set -o pipefail
        cd "$(node_path "$1")/$2" || exit 1
        find . -name .snapshots -prune -o -type f -printf '%p %m %U %G %s %T@\n' \
            -o -printf '%p %y %m %U %G %l\n' | LC_ALL=C sort
        find . -name .snapshots -prune -o -type f -print0 | LC_ALL=C sort -z | xargs -0r cksum
        find . -name .snapshots -prune -o ! -type l -print0 | LC_ALL=C sort -z |
            xargs -0 getfattr -d -m '^(user|system|security|trusted\.lunvm)\.|^trusted\.[^.]*$' -e hex # all but a directory's ID
    )
}

# newest NODE NAME: the path of its newest state.
newest() {
    echo "$2/.snapshots/$(status_of "$1" "$2" '.states[-1]')"
}

# expect_same NODE PATH NODE PATH
expect_same() {
    fingerprint "$1" "$2" > "$RUN_DIR/left"
    fingerprint "$3" "$4" > "$RUN_DIR/right"
    diff -a "$RUN_DIR/left" "$RUN_DIR/right" || fail "$2 on $1 differs from $4 on $3"
}

# expect_copy SOURCE_NODE TARGET_NODE NAME: the replica's newest state has the source's files.
expect_copy() {
    expect_same "$1" "$3" "$2" "$(newest "$2" "$3")"
}

# expect_below WHAT NUMBER LIMIT
expect_below() {
    [ "$2" -lt "$3" ] || fail "$1: $2, expected less than $3"
}

# job_make NAME MIB [OPTION...]: a directory at site a with a disk, and its job.
job_make() {
    mkdir -p "$(node_path a1)/$1"
    scribble a1 "$1/disk" 0 "$2"
    replicate a1 add "$1" "b1,b2:$MOUNT/$1" "${@:3}"
}

has_delivered() {
    [ "$(wan_bytes b)" -ge "$1" ]
}
