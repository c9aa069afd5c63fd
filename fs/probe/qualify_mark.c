// SPDX-License-Identifier: Apache-2.0
#include "fs/probe/qualify_mark.h"

#include <string.h>

#include "base/cleanup.h"
#include "base/memory.h"

bool qualify_mark_is_on(struct block_device *device)
{
    CLEANUP_FREE char *buffer = block_buffer_new_unfilled(BOARD_BYTES);
    if (device->size_bytes < BOARD_OFFSET + BOARD_BYTES ||
        block_device_read(device, NULL, 0, buffer, QUALIFY_BLANK_BYTES) != 0 ||
        !memory_is_zero(buffer, QUALIFY_BLANK_BYTES) ||
        block_device_read(device, NULL, BOARD_OFFSET, buffer, BOARD_BYTES) != 0)
        return false;
    for (size_t at = 0; at < BOARD_BYTES; at += BLOCK_BYTES) {
        if (memcmp(buffer + at, SEAT_MARK, sizeof(SEAT_MARK)) == 0)
            return true;
    }
    return false;
}
