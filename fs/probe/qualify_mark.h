// SPDX-License-Identifier: Apache-2.0
// How other programs recognize a LUN that lunfs qualify is testing (fs/qualify/layout.h).
#pragma once

#include "base/block/block_device.h"

#define SEAT_MARK "lunfs qualify s"

enum {
    QUALIFY_BLANK_BYTES = 128 << 10, // a test ends when these first bytes are not zeroes
    BOARD_OFFSET = 2 << 20,
    BOARD_SEATS = 64,
    BOARD_BYTES = BOARD_SEATS * BLOCK_BYTES,
};

// Whether a host has a seat on this block_device_file, and so may write to it. False if it cannot
// be read.
bool qualify_mark_is_on(struct block_device *device);
