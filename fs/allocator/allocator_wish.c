// SPDX-License-Identifier: Apache-2.0
// Runs at places that the caller chooses, whoever's group that is.
#include <sys/param.h>

#include "base/check.h"
#include "fs/allocator/allocator_group.h"
#include "fs/volume/volume.h"

static uint32_t group_of(const struct volume *volume, const struct allocator_wish *wish)
{
    uint32_t number = 0;
    bool is_in_group = geometry_ag_of_block(&volume->geometry, wish->from, &number);
    CHECK(is_in_group && wish->min > 0 && wish->min <= wish->max);
    return number;
}

int allocator_want_wish(struct allocator_reservation *space, const struct allocator_wish *wish)
{
    uint32_t number = group_of(space->volume, wish);
    allocator_want_free(space, wish->from);
    return allocator_is_known(space->volume->allocator, number)
               ? 0
               : allocator_map_initialise(space->volume, number, 0);
}

static int find(struct allocator_group *group, const struct allocator_wish *wish, uint64_t most,
                struct block_run *run)
{
    for (uint64_t from = wish->from; most >= wish->min;
         from = run->start_block + run->block_count) {
        int result = allocator_group_next_free(group, from, run);
        if (result == -ENOENT || (result == 0 && run->start_block >= wish->end))
            break;
        if (result != 0)
            return result;
        run->block_count = MIN(run->block_count, MIN(most, wish->end - run->start_block));
        if (run->block_count >= wish->min)
            return 0;
    }
    return -ENOSPC;
}

int allocator_allocate_wish(struct allocator_reservation *space, struct journal_handle *handle,
                            const struct allocator_wish *wish, struct block_run *run)
{
    struct allocator_group *group = allocator_held_group(space, group_of(space->volume, wish));
    if (group == NULL) // it is damaged
        return -ENOSPC;
    int result = allocator_spend_change(space);
    if (result != 0)
        return result;
    result = allocator_group_prepare(group, handle);
    uint64_t usable = allocator_group_usable(group, ALLOCATOR_FOR_DATA);
    usable -= MIN(usable, space->node_blocks);
    if (result == 0)
        result = find(group, wish, MIN(usable, wish->max), run);
    if (result == 0)
        result = free_extents_take(&group->extents, handle, run->start_block, run->block_count);
    return allocator_note_result(space, group, result);
}
