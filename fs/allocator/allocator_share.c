// SPDX-License-Identifier: Apache-2.0
// Owners of blocks beyond the first: what clones change in a group (docs/internals/clones.md).
#include <errno.h>

#include "base/error.h"
#include "base/sabotage.h"
#include "fs/allocator/allocator_group.h"
#include "fs/locks/cluster_lock.h"
#include "fs/locks/lock_types.h"
#include "fs/volume/volume.h"

void allocator_want_sharing(struct allocator_reservation *space, uint32_t count)
{
    space->sharing_changes += count;
}

int allocator_share(struct allocator_reservation *space, struct journal_handle *handle,
                    uint64_t block, uint64_t count, uint64_t *done)
{
    struct allocator_group *group;
    int result = allocator_group_to_change(space, block, count, &group);
    if (result != 0)
        return result;
    if (group == NULL)
        return -ERROR_CORRUPT_FREE_SPACE;
    result = allocator_group_prepare(group, handle);
    if (result == 0)
        result = reference_counts_raise(&group->references, handle, block, count, done);
    return allocator_note_result(space, group, result);
}

static int free_lost(struct allocator_reservation *space, struct allocator_group *group,
                     struct journal_handle *handle, const struct reference_loss *loss)
{
    int result = 0;
    for (unsigned i = 0; result == 0 && i < loss->freed_count; i++) {
        result = allocator_spend_change(space);
        if (result == 0)
            result = allocator_give_back(space, group, handle, loss->freed[i].start_block,
                                         loss->freed[i].block_count);
    }
    return result;
}

int allocator_give_up(struct allocator_reservation *space, struct journal_handle *handle,
                      uint64_t block, uint64_t count, uint64_t *done)
{
    struct allocator_group *group;
    struct reference_loss loss;
    *done = count;
    int result = allocator_group_to_change(space, block, count, &group);
    if (result != 0 || group == NULL)
        return result;
    result = allocator_group_prepare(group, handle);
    if (result == 0)
        result = reference_counts_lower(&group->references, handle, block, count, &loss);
    if (result != 0)
        return allocator_note_result(space, group, result);
    group->is_lowered = true;
    *done = loss.block_count;
    return free_lost(space, group, handle, &loss);
}

int allocator_has_other_owner(struct allocator_reservation *space, uint64_t block, bool *has_other)
{
    struct allocator_group *group;
    struct reference next;
    int result = allocator_group_to_change(space, block, 1, &group);
    if (result != 0 || group == NULL)
        return result != 0 ? result : -ERROR_CORRUPT_FREE_SPACE;
    result = reference_counts_find(&group->references, block, &next);
    *has_other = result == 0 && next.start_block <= block;
    return allocator_note_result(space, group, result == -ENOENT ? 0 : result);
}

// A crash may bring back an owner that has just gone, and what he had must still be there:
//
//   A  is cut off, its blocks have one owner less ─ not committed ─┐
//   B  is their only owner: writes them in place                   ├─ power cut: A shows what B
//   wrote
static bool is_settled(const struct allocator_group *group)
{
    struct journal_status status;
    journal_status_get(group->allocator->volume->journal, &status);
    return group->lowered_ticket <= status.ticket_durable || SABOTAGE(shared_claim_early);
}

static int count_sole(struct allocator_group *group, uint64_t block, uint64_t count, uint64_t *sole)
{
    struct reference next;
    if (!is_settled(group))
        return 0;
    int result = reference_counts_find(&group->references, block, &next);
    if (result == -ENOENT || (result == 0 && next.start_block >= block + count))
        *sole = count;
    else if (result == 0 && next.start_block > block)
        *sole = next.start_block - block;
    return result == -ENOENT ? 0 : result;
}

int allocator_count_sole(struct volume *volume, uint64_t block, uint64_t count, uint64_t *sole)
{
    uint32_t number;
    *sole = 0;
    if (!geometry_ag_of_block(&volume->geometry, block, &number) ||
        allocator_is_bad(volume->allocator, number))
        return 0;
    struct cluster_lock *lock = cluster_lock_get(volume->locks, lock_name_ag(number));
    int result = 0;
    if (cluster_lock_object(lock) != NULL && cluster_lock_is_cached(lock, LOCK_EXCLUSIVE) &&
        cluster_lock_acquire(lock, LOCK_EXCLUSIVE, LOCK_TRY) == 0) {
        result = count_sole(cluster_lock_object(lock), block, count, sole);
        if (allocator_note_bad(volume->allocator, number, result))
            result = 0; // a copy needs nothing of the group
        cluster_lock_release(lock, LOCK_EXCLUSIVE);
    }
    cluster_lock_put(lock);
    return result;
}

int allocator_count_sole_waiting(struct volume *volume, struct allocator_patience *patience,
                                 uint64_t block, uint64_t count, uint64_t *sole)
{
    struct allocator_reservation space;
    *sole = 0;
    allocator_reservation_init(&space, volume, 0);
    allocator_want_free(&space, block);
    allocator_set_impatient(&space, patience);
    int result = allocator_reserve(&space);
    if (result != 0 || space.group_count == 0) // it is damaged
        return result;
    struct allocator_group *group = space.groups[0];
    if (!is_settled(group))
        result = journal_commit_ticket(volume->journal, group->lowered_ticket);
    if (result == 0)
        result = count_sole(group, block, count, sole);
    allocator_release(&space);
    return result;
}
