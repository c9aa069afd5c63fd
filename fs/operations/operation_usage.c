// SPDX-License-Identifier: Apache-2.0
#include "fs/data/file_usage.h"

#include "fs/allocator/allocator_usage.h"
#include "fs/operations/operation_private.h"
#include "fs/structures/extent_map.h"
#include "fs/volume/volume.h"

struct counting {
    struct volume *volume;
    uint64_t shared_blocks;
    int result;
};

static bool count_extent(void *context, const struct extent *extent)
{
    struct counting *counting = context;
    uint64_t shared = 0;
    if (extent->is_shared)
        counting->result = allocator_count_shared(counting->volume, extent->volume_block,
                                                  extent->block_count, &shared);
    counting->shared_blocks += shared;
    return counting->result == 0;
}

int operation_get_usage(struct volume *volume, uint64_t number, struct file_usage *usage)
{
    struct counting counting = {.volume = volume};
    struct inode inode;
    LOCK_SET(set);
    int result = transaction_check_writable(volume);
    if (result == 0)
        result = live_inode_acquire(&inode, &set, volume, number, LOCK_SHARED);
    if (result != 0)
        return result;
    if (inode_is_regular(&inode))
        result = extent_map_iterate(&inode, 0, count_extent, &counting);
    usage->shared_blocks = counting.shared_blocks;
    usage->exclusive_blocks = inode_block_count(&inode) - counting.shared_blocks;
    live_inode_release(&inode, &set);
    return result != 0 ? result : counting.result;
}
