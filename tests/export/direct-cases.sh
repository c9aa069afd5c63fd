# SPDX-License-Identifier: Apache-2.0
# shellcheck shell=bash disable=SC2154 # disk, link and device are block-host's
# The cases of block-host that are about the direct path (rule 64).

fill() { io n1 "$link" "write -P $1 0 4M" flush "write -P $1 0 4M" "write -P $1 0 4M" "write -P $1 0 4M"; }
used_kib() { du -k "$disk" | cut -f 1; }
uptime_s() { cut -d . -f 1 /proc/uptime; }
is_past() { [ "$(uptime_s)" -gt "$1" ]; }

find_daemon() {
    daemon=("$(lunfs_guard n1)" "$(lunfs_worker n1)")
    trap 'kill -CONT "${daemon[@]}" 2> /dev/null || true' EXIT
}

stop_daemon() {
    find_daemon
    kill -STOP "${daemon[@]}"
}

# With its guard stopped too, only the kernel can keep the worker's lease.
needs_no_daemon_but_a_lease() {
    local expiry writer
    begin 4M
    fill 1
    stop_daemon
    expiry=$(($(uptime_s) + 30))
    put_text early
    expect_equal "what is read" "$(dd if="$link" bs=4k count=1 iflag=direct status=none | tr -d '\0')" early
    wait_until 60 "the lease to expire" is_past "$expiry"
    put_text "late-$SEED" &
    writer=$!
    wait_until 10 "the write to wait" grep -q '^State:.D' "/proc/$(pgrep -P "$writer" -x dd || echo "$writer")/status"
    wait_until 10 "time for it to land" is_past $((expiry + 3))
    not grep -qaF "late-$SEED" /dev/shm/medium || fail "a write has landed without a lease"
    kill -CONT "${daemon[@]}"
    wait "$writer"
    grep -qaF "late-$SEED" /dev/shm/medium
    finish
}

waits_for_listener() { grep -qE 'ask_listener|fuse_sync_fs' "/proc/$1/stack"; }

# The volume was mounted before the module was loaded.
sync_reaches_the_daemon() {
    local caller killed
    lunfs restart "$MOUNT" > /dev/null
    sync
    stop_daemon
    sync &
    caller=$!
    sync &
    killed=$!
    wait_until 20 "sync to wait for the worker" waits_for_listener "$caller"
    wait_until 20 "the other one to wait" waits_for_listener "$killed"
    kill -KILL "$killed"
    not wait "$killed"
    kill -CONT "${daemon[@]}"
    wait "$caller"
}

clones_read_directly() {
    begin 4M
    fill 1
    lunfs clone "$disk" "$MOUNT/template" > /dev/null
    dd if="$link" of=/dev/null bs=64k iflag=direct status=none
    wait_until 10 "direct reads of shared blocks" shows n1 "$link" '.direct_reads >= 60'
    io n1 "$link" "write -P 2 64k 4k" "read -P 2 64k 4k" "read -P 1 68k 60k" "read -P 2 64k 4k"
    qemu-io -r -f raw -c "read -P 1 0 4M" "$MOUNT/template" > /dev/null
    rm "$MOUNT/template"
    fill 3
    blkdiscard -f "$link" 2> /dev/null
    io n1 "$link" "read -P 0 0 4M"
    finish
    expect_equal "KiB after a discard" "$(used_kib)" 0
}

discard_keeps_other_routes() {
    local writer
    begin 4M
    fill 1
    exec 7<> "$link"
    slow_set 8000
    put_text "slow-$SEED" &
    writer=$!
    wait_until 10 "the write to reach the LUN" not slow_is_idle
    blkdiscard -f -l 1M "$link" 2> /dev/null
    grep -qaF "slow-$SEED" /dev/shm/medium || fail "a write outlasts the discard of its block"
    wait "$writer"
    slow_set 0
    stop_daemon
    dd if="$link" of=/dev/null bs=64k skip=16 iflag=direct status=none &
    wait_until 10 "reads without the daemon" not kill -0 $! 2> /dev/null
    kill -CONT "${daemon[@]}"
    exec 7>&-
    io n1 "$link" "read -P 0 0 1M" "read -P 1 1M 3M"
    finish
}

evicts_routes_singly() {
    expect_equal "reads without a route" "$("$TESTS/many_routes" "$SLOW_MEDIUM")" "256 4352"
}

# The writer is on the mount, and changes the map without a drain.
reader_sees_a_copy() {
    finish 2> /dev/null || true
    rm -f "$disk"
    qemu-img create -q -f raw "$disk" 4M
    io n1 "$disk" "write -P 1 0 4M"
    lunfs clone "$disk" "$MOUNT/template" > /dev/null
    lunfs export create "$disk" --block "$link" --read-only > /dev/null
    exec 7<> "$disk"
    for _ in 1 2; do
        dd if="$link" of=/dev/null bs=64k iflag=direct status=none
        head -c 4k /dev/urandom | tee /dev/shm/block >&7
        dd if="$link" bs=8k count=1 iflag=direct status=none | cmp -n 8k - "$disk"
    done
    exec 7>&-
    wait_until 10 "direct reads" shows n1 "$link" '.direct_reads >= 60'
    finish
    rm "$MOUNT/template"
}

# ends_alone PREPARE COMMAND: COMMAND ends although the daemon is stopped, which it stays. A timer of the daemon may take
# away what PREPARE has given the kernel, so this has three tries.
ends_alone() {
    find_daemon
    for _ in 1 2 3; do
        "$1"
        kill -STOP "${daemon[@]}"
        "$2" &
        if timeout 15 tail --pid=$! --sleep-interval=0.1 -f /dev/null; then
            wait $!
            return
        fi
        kill -CONT "${daemon[@]}"
        wait $!
    done
    fail "$2 needs the daemon"
}

settle_and_route() { io n1 "$link" "write -P 1 0 4k" flush "read -P 0 4M 4k" "write -P 1 0 4k" flush; }
flush_and_read_hole() { io n1 "$link" "write -P 2 0 4k" flush "write -f -P 3 4k 4k" "read -P 0 5M 1M"; }

# Rule 96
flushes_need_no_daemon() {
    local flusher
    begin 8M
    exec 7<> "$link"
    fill 1
    ends_alone settle_and_route flush_and_read_hole
    kill -CONT "${daemon[@]}"
    wait_until 10 "the flushes to be counted" shows n1 "$link" '.direct_flushes > 0'
    dd if=/dev/urandom of="$link" bs=4k seek=1536 count=1 oflag=direct status=none
    stop_daemon
    sync "$link" &
    flusher=$!
    wait_until 10 "the flush of a first write to wait" grep -q '^State:.D' "/proc/$flusher/status"
    kill -CONT "${daemon[@]}"
    wait "$flusher"
    not io n1 "$link" "read -P 0 6M 4k" > /dev/null || fail "the hole has outlived a write"
    exec 7>&-
    finish
}

# The dirty ranges lie apart, so write-back has more requests than the device has tags.
waiting_cache_leaves_tags() {
    local writer
    begin 300M
    io n1 "$link" "write -P 1 0 8M" flush
    fill_volume
    fio --name=dirty --filename="$link" --rw=write:896k --bs=128k --offset=8M --number_ios=280 --end_fsync=1 > /dev/null &
    writer=$!
    wait_until 100 "writes to wait" shows n1 "$link" '.waiting_for_space >= 96'
    timeout 60 dd if="$link" of=/dev/null bs=4k skip=76799 count=1 iflag=direct status=none
    rm "$MOUNT/filler"
    wait "$writer"
    finish
}

read_whole() { dd if="$1" bs=64k iflag=direct status=none; }

standby_reads_directly() {
    begin 4M
    fill 1
    finish
    lunfs export create "$disk" --block "$link" --migratable --no-image-lock > /dev/null
    read_whole "$link" | cmp - "$disk"
    wait_until 10 "direct reads" shows n1 "$link" '.ownership == "standby" and .direct and .direct_reads >= 60'
    finish
}

# A grant has one holder, so the routes of a second one would never be recalled.
two_readers_follow_the_file() {
    local name
    finish 2> /dev/null || true
    rm -f "$disk"
    head -c 1M /dev/urandom > "$disk"
    for name in one two; do
        lunfs export create "$disk" --read-only --socket "/run/$name" --also-block > /dev/null
        wait_until 10 "the device" test -b "/run/$name.block"
    done
    for name in one two one; do read_whole "/run/$name.block" | cmp - "$disk"; done
    lunfs export list "$MOUNT" | grep -q 'another export of the file is on it'
    lunfs export delete "$disk" --socket /run/two
    lunfs clone "$disk" "$MOUNT/template" > /dev/null
    dd if=/dev/urandom of="$disk" bs=1M count=1 iflag=fullblock conv=notrunc,fsync status=none
    read_whole /run/one.block | cmp - "$disk"
    finish
    rm "$MOUNT/template"
}

# The loop device that is the LUN has 128 tags, and its back end stands still.
sender_never_waits() {
    local reader
    begin 4M
    fill 1
    exec 7> >(exec stdbuf -oL qemu-io -r -f raw -t none -i io_uring "$link" > "$RUN_DIR/io")
    reader=$!
    echo "read 0 4k" >&7
    wait_until 10 "QEMU to open it" grep -q "read 4096" "$RUN_DIR/io"
    dmsetup suspend --nolockfs slow
    trap 'dmsetup resume slow' EXIT
    printf 'aio_read -q -P 1 %s 4k\n' {0..4000..16}k >&7
    printf '%s\n' "help length" aio_flush >&7
    exec 7>&-
    wait_until 10 "QEMU to go on" grep -q "length --" "$RUN_DIR/io"
    dmsetup resume slow
    wait "$reader"
    not grep -i fail "$RUN_DIR/io" || fail "a read has failed"
    finish
}

follows_a_renamed_lun() {
    lunfs_umount n1
    dmsetup create first --table "0 $SLOW_SECTORS linear $LUN 0"
    LUN=/dev/mapper/first mount_volume
    begin 4M
    churn_start n1 "$link"
    dmsetup rename first second
    kill_worker n1 "$link"
    churn_is_direct
    dmsetup rename second third
    dmsetup create second --table "0 $SLOW_SECTORS error"
    lunfs restart "$MOUNT"
    churn_is_direct
    churn_stop
    finish
    lunfs_umount n1
    dmsetup remove --retry second third
    mount_volume
}

says_why_not() {
    begin 4M --iops 100000
    fill 1
    lunfs export list "$MOUNT" | grep 'not on the direct path: it has a limit'
    { lunfs doctor "$MOUNT" || true; } | grep 'not on the direct path: it has a limit'
    expect "no direct write" shows n1 "$link" '.direct_writes == 0 and .lane_writes > 0'
    begin 4M
    churn_start n1 "$link"
    churn_is_direct
    lunfs io-control "$MOUNT" on
    wait_until 10 "the reason" shows n1 "$link" '.not_direct_reason == "I/O control is on"'
    churn_continues
    count=$(lunfs export list "$MOUNT" --json | jq '.exports[0].direct_writes')
    churn_continues
    expect "no direct write under I/O control" shows n1 "$link" ".direct_writes == $count"
    lunfs io-control "$MOUNT" off
    churn_is_direct
    churn_stop
    finish
}

fail_lun() {
    dmsetup reload slow --table "0 $SLOW_SECTORS error"
    dmsetup resume --nolockfs slow
}

has_lun_failed() { dmesg | matches "I/O error, dev ${LUN#/dev/}"; }

survives_mishaps() {
    begin 4M
    churn_start n1 "$link"
    churn_is_direct
    fail_lun
    wait_until 20 "errors of the LUN" has_lun_failed
    wait_until 20 "a request to wait" not shows n1 "$link" '.core_requests == 0'
    slow_set 0
    churn_is_direct
    lunfs clone "$disk" "$MOUNT/clone" > /dev/null
    sum=$(cksum < "$MOUNT/clone")
    churn_is_direct
    kill_worker n1 "$link"
    churn_is_direct
    lunfs defrag "$disk" > /dev/null
    lunfs restart "$MOUNT"
    churn_is_direct
    churn_stop
    expect_equal "the clone" "$(cksum < "$MOUNT/clone")" "$sum"
    rm "$MOUNT/clone"
    finish
}

# The first LUN is filled, so the disk lies on the second.
survives_the_removal_of_its_lun() {
    local second third
    truncate -s 300M /dev/shm/{second,third}
    second=$(losetup --find --show /dev/shm/second) third=$(losetup --find --show /dev/shm/third)
    fallocate -l $(($(stat -f -c '%a * %S' "$MOUNT") - (2 << 20))) "$MOUNT/filler"
    lunfs device add "$MOUNT" "$second" > /dev/null
    begin 4M
    churn_start n1 "$link"
    churn_is_direct
    lunfs device remove "$MOUNT" "$second" "$third" > /dev/null
    churn_is_direct
    losetup --detach "$second"
    expect "the old LUN is closed" not losetup "$second" 2> /dev/null
    churn_stop
    finish
    rm "$MOUNT/filler"
}

orphan_is_removed() {
    begin 1M
    says "a daemon serves" lunfs export delete --block "$link"
    exec 7< "$link"
    lunfs_umount n1 7<&-
    { lunfs doctor || true; } | grep "no daemon serves $device"
    head -c 1 <&7 > /dev/shm/byte 2>&1 &
    exec 7<&-
    lunfs export delete --block "$link"
    wait $! || true
    wait_until 20 "the device and its link to go" has_no_device
    mount_volume
}

block_case orphan_is_removed "a device whose volume is away is reported, and can be removed"
block_case needs_no_daemon_but_a_lease "direct I/O continues without the daemon, until the lease ends"
block_case clones_read_directly "shared blocks are read directly, and a discard frees space"
block_case discard_keeps_other_routes "a discard waits for a slow write, and leaves the other routes"
block_case evicts_routes_singly "beyond 2^20 routes, each new one evicts one"
block_case reader_sees_a_copy "a read-only device follows a write through the mount"
block_case flushes_need_no_daemon "flushes, forced writes and holes need no daemon, but the flush of a first write does"
block_case waiting_cache_leaves_tags "reads go on while many cached writes wait for space"
block_case sync_reaches_the_daemon "sync(2) waits for the worker, unless it is killed"
block_case standby_reads_directly "a device in standby is read directly"
block_case two_readers_follow_the_file "of two read-only exports, only one has routes"
block_case sender_never_waits "io_uring goes on while the LUN's queue is full"
block_case follows_a_renamed_lun "a kill and a restart find a map that was renamed"
block_case says_why_not "limits and I/O control take a disk off the direct path"
block_case survives_mishaps "a writer sees nothing of LUN errors, a clone, a kill and a restart"
block_case survives_the_removal_of_its_lun "nor of the replacement of its LUN"
