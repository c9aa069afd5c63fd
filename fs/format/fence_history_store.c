// SPDX-License-Identifier: Apache-2.0
#include "fs/format/fence_history_store.h"

#include <stdlib.h>

#include "base/block/medium.h"
#include "base/cleanup.h"
#include "base/error.h"

int fence_history_load(struct fence_history *history, struct block_device *device,
                       struct scheduler *scheduler, const struct geometry *g)
{
    CLEANUP_FREE void *block = block_buffer_new(BLOCK_BYTES);
    for (uint32_t slot = 0; slot < g->slot_count; slot++) {
        int result =
            medium_read(device, scheduler, geometry_fence_history_block(g, slot), 1, block, NULL);
        if (result != 0 && result != -ERROR_BLOCK_UNREADABLE)
            return result;
        (void)fence_history_merge_block(history, block, g, slot);
    }
    return 0;
}

int fence_history_save(const struct fence_history *history, struct block_device *device,
                       struct scheduler *scheduler, const struct geometry *g, uint32_t slot)
{
    CLEANUP_FREE void *block = block_buffer_new(BLOCK_BYTES);
    uint64_t offset = geometry_fence_history_block(g, slot) * BLOCK_BYTES;
    fence_history_encode(block, g, slot, history);
    int result = block_device_write(device, scheduler, offset, block, BLOCK_BYTES);
    return result != 0 ? result : block_device_flush(device, scheduler);
}
