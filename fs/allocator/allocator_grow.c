// SPDX-License-Identifier: Apache-2.0
// A volume that grows gets groups behind its last one, and the last one, if it was short, the rest
// of its place. Only the superblock says so at first: the header of a group says how far it knows
// of itself, and whoever has its lock next adds what is missing. So a grow is one write, and
// nothing has to be undone if its node dies.
#include <errno.h>

#include "base/memory.h"
#include "fs/allocator/allocator_group.h"
#include "fs/cache/cache.h"
#include "fs/volume/volume.h"

void allocator_grow(struct allocator *allocator, uint32_t group_count)
{
    uint32_t before = allocator->volume->geometry.ag_count;
    if (group_count <= before)
        return;
    allocator->groups = memory_resize(allocator->groups, group_count, sizeof(*allocator->groups));
    allocator->states = memory_resize(allocator->states, group_count, sizeof(*allocator->states));
    for (uint32_t i = before; i < group_count; i++) {
        allocator->groups[i] = NULL;
        allocator->states[i] = 0;
    }
    allocator_hints_grow(allocator, before, group_count);
    allocator->has_summary = false;
}

static int add_rest(struct allocator_group *group, struct journal_handle *handle, uint64_t known,
                    uint64_t whole)
{
    struct ag_header_disk *header = (struct ag_header_disk *)group->header->bytes;
    int result = free_extents_balance(&group->extents, handle);
    if (result == 0)
        result = free_extents_add(&group->extents, handle, group->extents.first_block + known,
                                  whole - known);
    if (result != 0)
        return result;
    cache_change(group->header, handle);
    header->block_count = le64_make(whole);
    return 0;
}

static int complete(struct allocator_reservation *space, struct allocator_group *group)
{
    const struct ag_header_disk *header = (const struct ag_header_disk *)group->header->bytes;
    struct volume *volume = space->volume;
    struct journal_handle *handle;
    uint64_t known = le64_get(header->block_count);
    uint64_t whole = geometry_ag_block_count(&volume->geometry, group->number);
    if (known >= whole)
        return 0;
    group->extents.block_count = whole; // it may have been loaded before the volume grew
    group->references.block_count = whole;
    int result = journal_transaction_begin(
        volume->journal, free_extents_credits(&group->extents, 1, 0) + 1, &handle);
    if (result != 0)
        return result;
    result = add_rest(group, handle, known, whole);
    if (result == 0) {
        allocator_end(space, handle);
        return 0;
    }
    journal_transaction_abort(handle);
    allocator_busy_undo(space);
    return result;
}

int allocator_group_complete(struct allocator_reservation *space, struct allocator_group *group)
{
    int result = complete(space, group);
    if (result != -EAGAIN)
        return result;
    result = allocator_busy_wait(group->allocator); // the reserve can be filled after it
    return result != 0 ? result : complete(space, group);
}
