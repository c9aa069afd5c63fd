// SPDX-License-Identifier: Apache-2.0
#include "base/block/medium.h"

#include <stdlib.h>
#include <string.h>

#include "base/cleanup.h"
#include "base/error.h"

// A locked NVMe namespace gives a medium error for every block, and so may a target that has lost
// its own storage. The nearest witness comes first, as it is the likeliest to be on the same LUN.
static int check_device_serves(struct block_device *device, struct scheduler *scheduler,
                               uint64_t block)
{
    static const int64_t distances[] = {-1, 1, -512, 512, -16384, 16384};
    CLEANUP_FREE void *buffer = block_buffer_new_unfilled(BLOCK_BYTES);
    for (size_t i = 0; i < sizeof(distances) / sizeof(distances[0]); i++) {
        uint64_t witness = block + (uint64_t)distances[i];
        if (witness >= device->size_bytes / BLOCK_BYTES)
            continue;
        int result =
            block_device_read(device, scheduler, witness * BLOCK_BYTES, buffer, BLOCK_BYTES);
        if (!medium_is_suspected(result))
            return result;
    }
    return -EIO;
}

static int read_each(struct block_device *device, struct scheduler *scheduler, uint64_t block,
                     size_t count, uint8_t *buffer, bool *is_lost)
{
    bool is_any_lost = false;
    uint64_t last_lost = 0;
    for (size_t i = 0; i < count; i++, buffer += BLOCK_BYTES) {
        int result =
            block_device_read(device, scheduler, (block + i) * BLOCK_BYTES, buffer, BLOCK_BYTES);
        if (result == 0)
            continue;
        if (!medium_is_suspected(result))
            return result;
        memset(buffer, 0, BLOCK_BYTES);
        if (is_lost != NULL)
            is_lost[i] = true;
        is_any_lost = true;
        last_lost = block + i;
    }
    if (!is_any_lost)
        return 0;
    int result = check_device_serves(device, scheduler, last_lost);
    return result != 0 ? result : -ERROR_BLOCK_UNREADABLE;
}

// The device is checked before and after the second read: an outage may begin or end meanwhile.
int medium_read(struct block_device *device, struct scheduler *scheduler, uint64_t block,
                size_t count, void *buffer, bool *is_lost)
{
    if (is_lost != NULL)
        memset(is_lost, 0, count * sizeof(*is_lost));
    int result =
        block_device_read(device, scheduler, block * BLOCK_BYTES, buffer, count * BLOCK_BYTES);
    if (!medium_is_suspected(result))
        return result;
    result = check_device_serves(device, scheduler, block);
    return result != 0 ? result : read_each(device, scheduler, block, count, buffer, is_lost);
}
