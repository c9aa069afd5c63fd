# SPDX-License-Identifier: Apache-2.0
# shellcheck shell=bash
# A back end that can take 15 s for each write, and the check that a fence waits for such a write.
# Source this file after prologue.sh, in a machine of in-machine.

SLOW_WRITE_MS=15000
SLOW_SECTORS=1310720
FENCER_KEY=0x101
VICTIM_KEY=0x202
export DM_DISABLE_UDEV=1

# slow_start: SLOW_DEVICE is the back end, still fast, and SLOW_MEDIUM what it writes to.
slow_start() {
    modprobe --dirname "$MODULE_TREE" -a configfs loop dm-mod dm-delay
    truncate -s $((SLOW_SECTORS * 512)) /dev/shm/medium
    SLOW_MEDIUM=$(losetup --find --show /dev/shm/medium)
    dmsetup create slow --table "0 $SLOW_SECTORS linear $SLOW_MEDIUM 0"
    # shellcheck disable=SC2034 # for the caller
    SLOW_DEVICE=/dev/$(dmsetup info -c --noheadings -o blkdevname slow)
}

# slow_set MILLISECONDS: for each write. Waits for those in flight. A flush overtakes the writes
# unless SLOW_FLUSH_MS is set.
slow_set() {
    dmsetup reload slow --table "0 $SLOW_SECTORS delay $SLOW_MEDIUM 0 0 $SLOW_MEDIUM 0 $1 $SLOW_MEDIUM 0 $(($1 > 0 ? ${SLOW_FLUSH_MS:-0} : 0))"
    dmsetup resume --nolockfs slow
}

slow_is_idle() {
    [ "$(dmsetup status slow | awk '{ print $5 }')" -eq 0 ]
}

medium_text() {
    dd if="$SLOW_MEDIUM" bs=4096 skip=10 count=1 iflag=direct status=none | tr -d '\0'
}

# fence_waits FENCER VICTIM holder|registrant [COMMAND...]: the victim has a write in the back end
# when it is fenced. COMMAND runs just before the fence.
fence_waits() {
    local fencer=$1 victim=$2 role=$3 writer begin answer
    shift 3
    slow_set 0
    lunfs unreserve "$fencer" --yes
    dd if=/dev/zero of="$SLOW_MEDIUM" bs=4096 seek=10 count=1 oflag=direct status=none
    if [ "$role" = holder ]; then
        "$TESTS/reserve" "$victim" register $VICTIM_KEY
        "$TESTS/reserve" "$victim" clear $VICTIM_KEY
        "$TESTS/reserve" "$fencer" register $FENCER_KEY
    else
        "$TESTS/reserve" "$fencer" register $FENCER_KEY
        "$TESTS/reserve" "$fencer" clear $FENCER_KEY
        "$TESTS/reserve" "$victim" register $VICTIM_KEY
    fi
    slow_set $SLOW_WRITE_MS
    printf victim | dd of="$victim" bs=4096 seek=10 conv=sync oflag=direct status=none &
    writer=$!
    wait_until 20 "the victim's write to reach the back end" not slow_is_idle
    "$@"
    expect_equal "the medium before the fence" "$(medium_text)" ""
    begin=$(clock_ms)
    if ! answer=$("$TESTS/reserve" "$fencer" fence $FENCER_KEY $VICTIM_KEY); then
        expect_equal "the fence" "$answer" "No such file or directory"
        "$TESTS/reserve" "$fencer" drain $FENCER_KEY $VICTIM_KEY
    fi
    echo "the fence took $(($(clock_ms) - begin)) ms"
    expect_equal "the medium when the fence returns" "$(medium_text)" victim
    [ -z "${VICTIM_IS_GONE:-}" ] || return 0
    slow_set 0
    printf survivor | dd of="$fencer" bs=4096 seek=10 conv=sync oflag=direct status=none
    wait "$writer" || true
    not dd if=/dev/zero of="$victim" bs=4096 seek=10 count=1 oflag=direct conv=nocreat status=none ||
        fail "the victim can still write"
    expect_equal "the medium in the end" "$(medium_text)" survivor
}
