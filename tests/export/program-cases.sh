# SPDX-License-Identifier: Apache-2.0
# shellcheck shell=bash disable=SC2154 # disk, link and device are block-host's
# The cases of block-host in which the device's user is not QEMU with cache=none: caches, file systems, and other devices.

inner=/run/inner

load_file_systems() {
    modprobe --dirname "$MODULE_TREE" --quiet crc32c_generic || true # newer kernels have it built in
    modprobe --dirname "$MODULE_TREE" -a ext4 xfs
    mkdir -p "$inner"
}

# in_little_memory COMMAND...: its page cache is reclaimed, and so written back, all the time.
in_little_memory() {
    local groups=/run/groups
    [ -d "$groups/tight" ] || { mount --mkdir -t cgroup2 none "$groups" && mkdir "$groups/tight"; }
    echo +memory > "$groups/cgroup.subtree_control"
    echo 6M > "$groups/tight/memory.high"
    (echo "$BASHPID" > "$groups/tight/cgroup.procs" && "$@")
}

# The first file begins like a block of ext4's journal, which then writes a copy from the kernel's heap.
fill_inner() {
    local writer writers=()
    printf '\xc0\x3b\x39\x98' > "$inner/escaped"
    for writer in 1 2 3 4; do
        (split -b $((writer * 30011)) /dev/shm/data "$inner/$writer-" && sync -f "$inner") &
        writers+=($!)
    done
    for writer in "${writers[@]}"; do wait "$writer"; done
}

# carries ext4|xfs BLOCK_BYTES
carries() {
    local writer options=defaults
    begin 300M
    case $1 in
    ext4) options=data=journal && mkfs.ext4 -q -b "$2" -J size=4 -E lazy_itable_init=0 -N 1024 "$link" 64M ;;
    xfs) mkfs.xfs -q -b "size=$2" "$link" ;;
    esac
    mount -o "$options" "$link" "$inner"
    in_little_memory fill_inner
    lunfs clone "$disk" "$MOUNT/clone" > /dev/null
    rm "$inner"/4-*
    fstrim "$inner"
    umount "$inner"
    mount -o "$options" "$link" "$inner"
    for writer in 1 2 3; do cat "$inner/$writer"-* | cmp - /dev/shm/data; done
    umount "$inner"
    finish
    case $1 in
    ext4) e2fsck -fn "$disk" ;;
    xfs) xfs_repair -n -f "$disk" ;;
    esac > "$RUN_DIR/checked" 2>&1 || fail "$1 with blocks of $2: $(< "$RUN_DIR/checked")"
    rm "$MOUNT/clone"
    kernel_is_sound
}

carries_small_blocks() {
    load_file_systems
    head -c 2M /dev/urandom > /dev/shm/data
    carries ext4 1024
}

carries_other_file_systems() {
    local kind
    load_file_systems
    head -c 4M /dev/urandom > /dev/shm/data
    for kind in "ext4 2048" "ext4 4096" "xfs 1024" "xfs 2048" "xfs 4096"; do carries "${kind% *}" "${kind#* }"; done
}

# Each mode writes into holes, written blocks and shared ones, and reads what the one before has left.
serves_each_mode() {
    local cache engine pattern=0 command commands
    begin 8M
    for cache in none directsync writeback writethrough unsafe; do
        for engine in threads io_uring native; do
            [[ $engine != native || $cache == none || $cache == directsync ]] || continue
            commands=()
            for command in "read -P $pattern 0 2M" "write -P 99 512 1536k" "discard 4M 2M" "aio_write -P 98 4M 68k" \
                "aio_write -P 97 5000k 512" aio_flush "write -z -u 1M 64k" "read -P 99 1088k 448k" "read -P 0 1M 64k" \
                "read -P 98 4M 68k" "read -P 97 5000k 512" "write -f -P $((++pattern)) 0 2M"; do
                commands+=(-c "$command")
            done
            qemu-io -f raw -d unmap -t "$cache" -i "$engine" "${commands[@]}" "$link" > "$RUN_DIR/io" 2>&1 ||
                fail "cache=$cache,aio=$engine: $(< "$RUN_DIR/io")"
            qemu-io -r -U -f raw -t none -c "read -P $pattern 0 2M" "$disk" > /dev/null
            [ $((pattern % 2)) -eq 0 ] || lunfs clone "$disk" "$MOUNT/clone-$pattern" > /dev/null
        done
    done
    finish
    rm "$MOUNT"/clone-*
}

# Rule 97
cached_writes_wait_for_space() {
    local writer
    begin 64M
    head -c 24M /dev/urandom > /dev/shm/data
    fill_volume
    dd if=/dev/shm/data of="$link" bs=1M conv=fsync status=none &
    writer=$!
    wait_until 100 "a write to wait" shows n1 "$link" '.waiting_for_space > 0'
    kill_worker n1 "$link"
    wait_until 100 "it to wait again" shows n1 "$link" '.waiting_for_space > 0'
    rm "$MOUNT/filler"
    wait "$writer"
    finish
    cmp -n 24M /dev/shm/data "$disk"
}

requests_so_far() { lunfs export list "$MOUNT" --json | jq '.exports[0] | .core_requests + .lane_writes - .direct_writes'; }

cached_writes_are_merged() {
    begin 8M
    dd if=/dev/zero of="$link" bs=1M count=4 conv=fsync status=none
    [ "$(requests_so_far)" -le 64 ] || fail "4 MiB took $(requests_so_far) requests"
    finish
}

# Its user is in another mount namespace, and has no descriptor.
mount_is_a_user() {
    local holder
    load_file_systems
    begin 16M
    mkfs.ext4 -q "$link"
    mkfifo /run/go
    unshare --mount sh -ec "umount -il '$MOUNT'; mount $link $inner; echo kept > $inner/file
        echo > /run/go; read -r _ < /run/go; umount $inner" &
    holder=$!
    read -r _ < /run/go
    ! is_direct || expect "the list" shows n1 "$link" .connected
    lunfs_umount n1
    mount_volume
    echo > /run/go
    wait "$holder"
    rm /run/go
    finish
    expect_equal "the file" "$(debugfs -R "cat file" "$disk" 2> /dev/null)" kept
}

guest_disk_is_not_found_by_label() {
    begin 160M
    mkfs.lunfs -q -N 1 -J 8M -L forged "$link"
    mkdir -p "$inner"
    says "it is a guest's disk" mount.lunfs LABEL=forged "$inner" -o local,lease-unsafe
    finish
}

block_case carries_small_blocks "ext4 with blocks of 1 KiB, in little memory"
block_case carries_other_file_systems "ext4 and XFS with each other block size"
block_case serves_each_mode "each of QEMU's cache and aio modes"
block_case cached_writes_wait_for_space "cached writes wait for space, also through a kill"
block_case cached_writes_are_merged "cached writes arrive in large requests"
block_case mount_is_a_user "an unmount keeps a device that is mounted"
block_case guest_disk_is_not_found_by_label "a guest cannot forge a volume's label"
