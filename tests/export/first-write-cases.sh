# SPDX-License-Identifier: Apache-2.0
# shellcheck shell=bash disable=SC2154 # disk and link are block-host's, and daemon is stop_daemon's
# The cases of block-host that need the direct path on a LUN without a volatile cache (rules 69 and 98).

# Of all LUNs, because an earlier case may have added one.
set_cache() {
    local lun
    for lun in $(losetup --noheadings --output NAME); do
        [ "$lun" = "$SLOW_MEDIUM" ] || echo "write $1" > "/sys/block/${lun#/dev/}/queue/write_cache"
    done
}

# remount_with_cache back|through
remount_with_cache() {
    lunfs_umount n1
    set_cache "$1"
    mount_volume
}

# put_block NUMBER [FLAGS]: writes that block of /dev/shm/model to the disk.
put_block() { dd if=/dev/shm/model of="$link" bs=4k skip="$1" seek="$1" count=1 oflag="direct${2:+,$2}" status=none; }
has_block() { dd if="$link" bs=4k skip="$1" count=1 iflag=direct status=none | cmp -n 4k -i "0:$(($1 * 4096))" - /dev/shm/model; }

# The first write waits for the commit of the spare blocks, and the second brings the offers.
get_offers() {
    exec 7>&-
    begin 8M
    exec 7<> "$link"
    put_block 255
    put_block 0
}

take_offers() { for block in 7 8 200; do put_block "$block"; done; }

first_writes_need_no_daemon() {
    local flusher block
    remount_with_cache through
    head -c 1M /dev/urandom > /dev/shm/model
    ends_alone get_offers take_offers
    sync "$link" &
    flusher=$!
    wait_until 10 "their flush to wait" grep -q '^State:.D' "/proc/$flusher/status"
    kill -KILL "${daemon[1]}"
    kill -CONT "${daemon[0]}"
    wait "$flusher"
    for block in 0 7 8 200 255; do has_block "$block"; done
    io n1 "$link" "read -P 0 4k 24k" "read -P 0 36k 764k"
    exec 7>&-
    finish
    remount_with_cache back
}

get_pending_copy() {
    exec 7>&-
    rm -f "$MOUNT/template"
    begin 4M
    fill 1
    exec 7<> "$link"
    lunfs clone "$disk" "$MOUNT/template" > /dev/null
    put_block 100
    put_block 0
}

write_into_copy() { put_block 1; }

copy_is_overwritten_directly() {
    local forcer block
    remount_with_cache through
    head -c 1M /dev/urandom > /dev/shm/model
    ends_alone get_pending_copy write_into_copy
    put_block 2 dsync &
    forcer=$!
    wait_until 10 "a forced write to wait" grep -q '^State:.D' "/proc/$(pgrep -P "$forcer" -x dd || echo "$forcer")/status"
    kill -KILL "${daemon[1]}"
    kill -CONT "${daemon[0]}"
    wait "$forcer"
    for block in 0 1 2 100; do has_block "$block"; done
    io n1 "$link" "read -P 1 12k 388k"
    qemu-io -r -f raw -c "read -P 1 0 4M" "$MOUNT/template" > /dev/null
    exec 7>&-
    finish
    rm "$MOUNT/template"
    remount_with_cache back
}

direct_writes() { lunfs export list "$MOUNT" --json | jq '.exports[0].direct_writes'; }
more_direct_writes() { wait_until 100 "direct writes" shows n1 "$link" ".direct_writes > $(direct_writes) + 200"; }

# Several times as many as the ring holds, at the end of a large disk. Each block is written once.
first_writes_survive_mishaps() {
    local writer job=(--name=scatter --rw=randwrite --bs=4k --direct=1 --offset=2047G --size=64M --verify=crc32c --verify_state_save=0)
    remount_with_cache through
    begin 2T
    fio "${job[@]}" --filename="$link" --ioengine=io_uring --iodepth=8 --rate_iops=500 --do_verify=0 > /dev/null &
    writer=$!
    more_direct_writes
    kill_worker n1 "$link"
    more_direct_writes
    blkdiscard -f -o 1T -l 1G "$link" 2> /dev/null
    lunfs restart "$MOUNT"
    more_direct_writes
    lunfs clone "$disk" "$MOUNT/clone" > /dev/null
    set_cache back
    wait "$writer"
    kill_worker n1 "$link"
    finish
    fio "${job[@]}" --filename="$disk" --verify_only > /dev/null
    rm "$MOUNT/clone"
    remount_with_cache back
}

# Of 4,352 writes, 256 find their offer evicted and one asks for a commit. The other 4,095 fill the ring. A second write has
# no offer, but for the one that asked.
offers_have_limits() {
    local lun
    truncate -s 1M /dev/shm/small
    lun=$(losetup --find --show /dev/shm/small)
    echo "write through" > "/sys/block/${lun#/dev/}/queue/write_cache"
    expect_equal "writes without a note, and notes" "$("$TESTS/many_routes" "$lun" offers | xargs)" "257 4095 4351 4096"
    losetup --detach "$lun"
}

block_case offers_have_limits "beyond 2^16 offers each new one evicts one, and the ring asks for a commit"
block_case first_writes_need_no_daemon "first writes need no daemon, and the next worker finds them"
block_case copy_is_overwritten_directly "a copy is overwritten without the daemon, but not by a forced write"
block_case first_writes_survive_mishaps "scattered first writes outlast a kill, a restart, a clone and a cache that is turned on"
