// SPDX-License-Identifier: Apache-2.0
#include "fs/volume/lost_data.h"

#include <inttypes.h>
#include <stdlib.h>

#include "base/memory.h"
#include "fs/volume/volume.h"

// Whether the block is in a listed range, or has joined one at its end.
static bool join_range(struct lost_data *lost, uint64_t inode, uint64_t generation,
                       uint64_t file_block)
{
    struct lost_range *before = NULL;
    for (struct lost_range *range = lost->ranges; range < lost->ranges + lost->count; range++) {
        if (range->inode != inode || range->generation != generation ||
            file_block < range->file_block)
            continue;
        if (file_block < range->file_block + range->block_count)
            return true;
        if (file_block == range->file_block + range->block_count)
            before = range;
    }
    if (before != NULL)
        before->block_count++;
    return before != NULL;
}

int lost_data_note(struct volume *volume, uint64_t inode, uint64_t generation, uint64_t file_block,
                   uint64_t volume_block)
{
    if (volume->lost_data == NULL)
        volume->lost_data = memory_new(sizeof(*volume->lost_data));
    struct lost_data *lost = volume->lost_data;
    if (join_range(lost, inode, generation, file_block))
        return -ERROR_DATA_UNREADABLE;
    if (lost->count < LOST_RANGES_MAX)
        lost->ranges[lost->count++] = (struct lost_range){inode, generation, file_block, 1};
    else
        lost->is_truncated = true;
    log_error(volume->log, ERROR_DATA_UNREADABLE,
              "%s: inode %" PRIu64 ", offset %" PRIu64 " (block %" PRIu64
              "): %s; lunfs health names the file",
              volume->device->name, inode, file_block * BLOCK_BYTES, volume_block,
              error_text(-ERROR_DATA_UNREADABLE));
    return -ERROR_DATA_UNREADABLE;
}

void lost_data_forget(struct volume *volume)
{
    free(volume->lost_data);
    volume->lost_data = NULL;
}
