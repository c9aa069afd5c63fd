// SPDX-License-Identifier: Apache-2.0
#include "fs/allocator/allocator_usage.h"

#include <errno.h>
#include <string.h>

#include "base/cleanup.h"
#include "base/error.h"
#include "fs/allocator/allocator_group.h"
#include "fs/volume/volume.h"

static int count_in_group(struct allocator_group *group, uint64_t block, uint64_t count,
                          uint64_t *shared)
{
    uint64_t end = block + count;
    struct reference item;
    int result = 0;
    while (block < end && (result = reference_counts_find(&group->references, block, &item)) == 0 &&
           item.start_block < end) {
        uint64_t item_end = item.start_block + item.block_count;
        uint64_t from = item.start_block > block ? item.start_block : block;
        block = item_end < end ? item_end : end;
        *shared += block - from;
    }
    return result == -ENOENT ? 0 : result;
}

// After 0 the caller releases `space`.
static int hold_group_of(struct volume *volume, struct allocator_patience *patience, uint64_t block,
                         struct allocator_reservation *space, struct allocator_group **group)
{
    uint32_t number;
    if (!geometry_ag_of_block(&volume->geometry, block, &number))
        return -ERROR_BLOCK_RANGE;
    allocator_reservation_init(space, volume, 0);
    allocator_want_free(space, block);
    allocator_allow_interrupt(space);
    allocator_set_impatient(space, patience);
    int result = allocator_reserve(space);
    if (result != 0)
        return result;
    *group = allocator_held_group(space, number);
    if (*group != NULL)
        return 0;
    allocator_release(space);
    return -ERROR_CORRUPT_FREE_SPACE; // it is damaged
}

int allocator_count_shared(struct volume *volume, uint64_t block, uint64_t count, uint64_t *shared)
{
    return allocator_count_shared_within(volume, NULL, block, count, shared);
}

int allocator_count_shared_within(struct volume *volume, struct allocator_patience *patience,
                                  uint64_t block, uint64_t count, uint64_t *shared)
{
    struct allocator_reservation space;
    struct allocator_group *group;
    *shared = 0;
    int result = hold_group_of(volume, patience, block, &space, &group);
    if (result != 0)
        return result;
    result = count_in_group(group, block, count, shared);
    allocator_release(&space);
    return result;
}

// After a crash, a block that is still busy would be its file's again, with the zeros for data.
static int rewrite_if_free(struct volume *volume, struct free_extents *extents, uint64_t block)
{
    struct free_extent found;
    int result = free_extents_find(extents, block, &found);
    if (result != 0)
        return result == -ENOENT ? -EBUSY : result;
    if (found.start_block > block || extents->user->is_busy(extents->context, block, 1))
        return -EBUSY;
    CLEANUP_FREE void *zeros = memset(block_buffer_new(BLOCK_BYTES), 0, BLOCK_BYTES);
    return block_device_write(volume->device, volume->scheduler, block * BLOCK_BYTES, zeros,
                              BLOCK_BYTES);
}

int allocator_rewrite_free(struct volume *volume, uint64_t block)
{
    struct allocator_reservation space;
    struct allocator_group *group;
    if (!geometry_is_data_range(&volume->geometry, block, 1))
        return -EBUSY;
    int result = hold_group_of(volume, NULL, block, &space, &group);
    if (result != 0)
        return result;
    result = rewrite_if_free(volume, &group->extents, block);
    allocator_release(&space);
    return result;
}
