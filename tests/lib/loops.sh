# SPDX-License-Identifier: Apache-2.0
# shellcheck shell=bash
# Loop devices of a test: source this file inside contain, which runs detach-loops at its end.

# device_make FILE [LOSETUP_OPTION...]: prints the loop device over it. It goes with the test.
device_make() {
    local device
    # Two at once choose the same device, and the loser has it open for writing while the winner's test begins.
    device=$(flock "$RUN_DIR/loops.lock" losetup --find --show "${@:2}" "$1") || return
    echo "$device $(< "/sys/block/${device##*/}/diskseq")" >> "$RUN_DIR/loops"
    echo "$device"
}
