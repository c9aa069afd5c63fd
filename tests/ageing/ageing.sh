# SPDX-License-Identifier: Apache-2.0
# shellcheck shell=bash
# Volumes of real size for the tests in this folder: source this file inside contain. It starts three nodes.
#
# The LUN is a sparse file in memory, because ext4 has no files of 64 TiB. Each node has a loop device of its own
# over it, and the kernel's statistics of those count the requests without the daemon's help.
COROSYNC_TOKEN_MS=${COROSYNC_TOKEN_MS:-10000}
MOUNT_OPTIONS=${MOUNT_OPTIONS:-lease=20s} # few heartbeats among the counted requests
LUN=$RUN_DIR/memory/lun
. "$REPOSITORY/tests/cluster/prologue.sh"

ALL_NODES=(n1 n2 n3)
VOLUME=$RUN_DIR/volume # has the model, NODE.device, and NODE.programs while that node has it mounted

lun_path() { cat "$VOLUME/$1.device"; }

# volume_make SIZE [MKFS_OPTION...]: with the mkfs of $PROGRAMS, or else of this build.
volume_make() {
    local node device
    mkdir "$VOLUME"
    truncate --size "$1" "$LUN"
    for node in "${ALL_NODES[@]}"; do
        device=$(device_make "$LUN")
        echo "$device" > "$VOLUME/$node.device"
    done
    "${PROGRAMS:-$BUILD}/mkfs.lunfs" -q "${@:2}" "$(lun_path n1)"
}

_note_free_bytes() { echo $(($(stat --file-system --format '%f * %S' "$(node_path "$1")"))) > "$VOLUME/free"; }

# volume_grow SIZE: n1 has it mounted, and it is empty.
volume_grow() {
    local node
    truncate --size "$1" "$LUN"
    for node in "${ALL_NODES[@]}"; do losetup --set-capacity "$(lun_path "$node")"; done
    node_exec n1 lunfs grow "$MOUNT"
    _note_free_bytes n1
}

# volume_mount NODE...: with the build in $PROGRAMS, or else this one.
volume_mount() {
    local node programs=${PROGRAMS:-$BUILD}
    for node; do
        PATH=$programs:$PATH lunfs_mount "$node" || fail "$node does not mount: $(tail -n 3 "$RUN_DIR/$node/log/lunfs")"
        echo "$programs" > "$VOLUME/$node.programs"
        node_exec "$node" cmp "/proc/$(lunfs_main "$node")/exe" "$programs/lunfsd"
        [ -e "$VOLUME/free" ] || _note_free_bytes "$node"
    done
}

mounted_nodes() { find "$VOLUME" -name '*.programs' -printf '%f\n' | cut -d . -f 1 | sort; }

volume_umount() {
    local node
    for node in $(mounted_nodes); do
        lunfs_umount "$node"
        rm "$VOLUME/$node.programs"
        lunfs_kept_to_its_list "$node"
    done
}

# volume_fsck PROGRAMS: the fsck of that build must find nothing.
volume_fsck() {
    "$1/fsck.lunfs" -n -f "$(lun_path n1)" > "$VOLUME/fsck" 2>&1 || fail "$1/fsck.lunfs: $(tail "$VOLUME/fsck")"
}

volume_check() {
    volume_umount
    volume_fsck "$BUILD"
}

# Also after a failed case, so that the next one does not suffer from it.
volume_remove() {
    local node
    for node in "${ALL_NODES[@]}"; do
        if ! lunfs_is_gone "$node"; then
            lunfs_kill_daemon "$node"
            wait_until 20 "lunfsd of $node to end" lunfs_is_gone "$node"
        fi
        node_exec "$node" umount --lazy "$MOUNT" 2> /dev/null || true
    done
    "$REPOSITORY/tests/lib/detach-loops" "$RUN_DIR"
    rm -rf "$VOLUME" "$LUN" "$RUN_DIR/loops"
}

# step STEP [ARGUMENT...]: see step.py.
step() {
    local node nodes began
    began=$(clock_ms)
    nodes=$(for node in $(mounted_nodes); do
        echo "$node $(node_pid "$node") $(lun_path "$node") $(cat "$VOLUME/$node.programs")"
    done)
    NODES=$nodes MOUNT=$MOUNT SEED=$SEED "$REPOSITORY/tests/ageing/step.py" "$VOLUME/model" "$@"
    echo "$*: $(($(clock_ms) - began)) ms"
}

# The last node deletes everything, and the volume must have its first free space again.
volume_empty() { step empty "$(cat "$VOLUME/free")"; }

# expect_maps NODE STATE: what lunfs upgrade and lunfs info say of shared extent maps.
expect_maps() {
    expect_equal "lunfs upgrade" "$(node_exec "$1" lunfs upgrade --json "$MOUNT" | jq -r .shared_maps)" "$2"
    expect_equal "lunfs info" "$(node_exec "$1" lunfs info "$MOUNT" | sed -n 's/^shared maps *//p')" "$2"
}

# run_cases [NAME...]: those of the array CASES, which has a name and a sentence for each; by default all of them.
# The function of a case is its name with _ for -.
run_cases() {
    local name i
    local -A sentences=()
    local names=()
    for ((i = 0; i < ${#CASES[@]}; i += 2)); do
        names+=("${CASES[i]}")
        sentences[${CASES[i]}]=${CASES[i + 1]}
    done
    for name; do [ -n "${sentences[$name]:-}" ] || fail "'$name' is not a case; use one of: ${names[*]}"; done
    [ $# -gt 0 ] || set -- "${names[@]}"
    mkdir "$RUN_DIR/memory"
    # Nodes drop their discards when a group changes hands, so the LUN of a long run grows by some MiB in each round.
    mount -t tmpfs -o "size=$((6144 + 8 * ${ROUNDS:-0}))M" lunfs-test "$RUN_DIR/memory"
    cluster_start main "${ALL_NODES[@]}"
    for name; do
        test_case "$name: ${sentences[$name]}" "${name//-/_}"
        volume_remove
    done
}
