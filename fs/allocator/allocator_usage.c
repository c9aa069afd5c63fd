// SPDX-License-Identifier: Apache-2.0
#include "fs/allocator/allocator_usage.h"

#include <errno.h>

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

int allocator_count_shared(struct volume *volume, uint64_t block, uint64_t count, uint64_t *shared)
{
    return allocator_count_shared_within(volume, NULL, block, count, shared);
}

int allocator_count_shared_within(struct volume *volume, struct allocator_patience *patience,
                                  uint64_t block, uint64_t count, uint64_t *shared)
{
    struct allocator_reservation space;
    uint32_t number;
    *shared = 0;
    if (!geometry_ag_of_block(&volume->geometry, block, &number))
        return -ERROR_BLOCK_RANGE;
    allocator_reservation_init(&space, volume, 0);
    allocator_want_free(&space, block);
    allocator_allow_interrupt(&space);
    allocator_set_impatient(&space, patience);
    int result = allocator_reserve(&space);
    if (result != 0)
        return result;
    struct allocator_group *group = allocator_held_group(&space, number);
    result = group != NULL ? count_in_group(group, block, count, shared)
                           : -ERROR_CORRUPT_FREE_SPACE; // it is damaged
    allocator_release(&space);
    return result;
}
