# SPDX-License-Identifier: Apache-2.0
# shellcheck shell=bash
# For tests that overwrite parts of $LUN and get its files back: source this after prologue.sh.
# Files are made and read through a local mount on node n1.

# rescue_format MIB [MKFS_OPTION...]: a new sparse LUN. Its layout is kept for layout().
rescue_format() {
    rm -f "$LUN" "$LUN"-*
    truncate -s "$1M" "$LUN"
    shift
    reformat "$@"
}

reformat() {
    mkfs.lunfs -f --json "$@" "$LUN" > "$RUN_DIR/layout"
}

layout() {
    jq -r ".$1" "$RUN_DIR/layout"
}

# group_block NUMBER: the header of that allocation group.
group_block() {
    echo $(($(layout group_base_block) + $1 * $(layout group_bytes) / 4096))
}

# zero_blocks FIRST COUNT [FILE]
zero_blocks() {
    dd if=/dev/zero of="${3:-$LUN}" bs=4096 seek="$1" count="$2" conv=notrunc status=none
}

# zero_ends MIB [FILE]
zero_ends() {
    local file=${2:-$LUN}
    zero_blocks 0 $(($1 * 256)) "$file"
    zero_blocks $(($(stat -c %s "$file") / 4096 - $1 * 256)) $(($1 * 256)) "$file"
}

# Leaves the LUN as if the volume had never had spread copies of its superblock.
zero_spread_copies() {
    local group
    for ((group = 0; group < $(layout group_count); group = group == 0 ? 1 : 2 * group)); do
        zero_blocks $(($(group_block "$group") + 1)) 1
    done
}

# Everything that depends on the superblock's hash key or features, in a directory of this name.
make_files() {
    local top i
    top=$(node_path n1)/$1
    mkdir -p "$top/many" "$top/listed"
    head -c 3M /dev/urandom > "$top/disk"
    for i in {1..400}; do echo "$i" > "$top/many/file-$i"; done
    ln "$top/disk" "$top/many/link"
    ln -s disk "$top/symlink"
    for i in {1..20}; do setfattr -n "user.name$i" -v "$i" "$top/disk"; done
    setfattr -n user.long -v "$(head -c 3000 /dev/urandom | base64 -w 0)" "$top/many"
    # user::rwx user:61001:r-x group::r-x mask::r-x other::---
    setfattr -n system.posix_acl_access "$top/listed" \
        -v 0x0200000001000700ffffffff0200050049ee000004000500ffffffff10000500ffffffff20000000ffffffff
    node_exec n1 lunfs clone "$MOUNT/$1/disk" "$MOUNT/$1/clone"
    chattr +i "$top/clone"
}

# Names, modes, contents and extended attributes. The attributes are looked up by name.
inventory() (
    cd "$(node_path n1)" || exit 1
    find . -printf '%p %M %n %s %l\n' | sort
    find . -type f -print0 | sort -z | xargs -0 -r md5sum
    find . -print0 | sort -z | xargs -0 getfattr -h -d -m - -e hex
)

# remember: ends the mount, and keeps what files_are_back compares with.
remember() {
    inventory > "$RUN_DIR/inventory"
    lunfs_umount n1
}

# populate DIRECTORY
populate() {
    lunfs_mount n1 local
    make_files "$1"
    remember
}

# fsck_says STATUS PATTERN [OPTION...]; the output stays in $RUN_DIR/said.
fsck_says() {
    local wanted=$1 pattern=$2 status=0
    shift 2
    fsck.lunfs "$@" "$LUN" > "$RUN_DIR/said" 2>&1 || status=$?
    if [ "$status" -ne "$wanted" ] || ! grep -qE "$pattern" "$RUN_DIR/said"; then
        cat "$RUN_DIR/said"
        fail "fsck.lunfs $*: status $status, wanted $wanted and '$pattern'"
    fi
}

also_said() {
    grep -E "$1" "$RUN_DIR/said" || fail "fsck.lunfs did not say '$1': $(cat "$RUN_DIR/said")"
}

# Not even a note.
is_spotless() {
    fsck_says 0 ': clean$' -n -f
    ! grep '^block ' "$RUN_DIR/said" || fail "fsck.lunfs still finds something"
}

files_are_back() {
    is_spotless
    lunfs_mount n1 local
    inventory > "$RUN_DIR/inventory-now"
    node_exec n1 cp -r "$REPOSITORY/docs/reference/man" "$MOUNT/written-afterwards"
    lunfs_umount n1
    diff "$RUN_DIR/inventory" "$RUN_DIR/inventory-now" || fail "the files differ"
    is_spotless
}
