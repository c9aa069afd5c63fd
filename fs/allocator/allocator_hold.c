// SPDX-License-Identifier: Apache-2.0
// The groups that a reservation holds: their locks, in ascending order, and those that are damaged.
#include <sys/param.h>

#include "base/check.h"
#include "base/error.h"
#include "base/event_log.h"
#include "base/sabotage.h"
#include "fs/allocator/allocator_group.h"
#include "fs/allocator/allocator_settle.h"
#include "fs/locks/cluster_lock.h"
#include "fs/locks/lock_types.h"
#include "fs/volume/volume.h"

struct allocator_group *allocator_held_group(const struct allocator_reservation *space,
                                             uint32_t number)
{
    for (uint32_t i = 0; i < space->group_count; i++) {
        if (space->groups[i]->number == number)
            return space->groups[i];
    }
    return NULL;
}

bool allocator_holds_group_of(const struct allocator_reservation *space, uint64_t block)
{
    uint32_t number;
    return geometry_ag_of_block(&space->volume->geometry, block, &number) &&
           allocator_held_group(space, number) != NULL;
}

bool allocator_is_passed(const struct allocator_reservation *space, uint32_t number)
{
    for (uint32_t i = 0; i < space->passed_count; i++) {
        if (space->passed_groups[i] == number)
            return true;
    }
    return false;
}

uint64_t allocator_held_usable(const struct allocator_reservation *space,
                               enum allocator_purpose purpose)
{
    uint64_t usable = 0;
    for (uint32_t i = 0; i < space->group_count; i++)
        usable += allocator_group_usable(space->groups[i], purpose);
    return usable;
}

static void add_held(struct allocator_reservation *space, struct allocator_group *group)
{
    uint32_t at = space->group_count++;
    while (at > 0 && space->groups[at - 1]->number > group->number) {
        space->groups[at] = space->groups[at - 1];
        at--;
    }
    space->groups[at] = group;
    group->user = space;
    group->is_balanced = false;
}

static unsigned flags_at(const struct allocator_reservation *space, unsigned level)
{
    return (space->is_interruptible ? LOCK_INTERRUPTIBLE : 0) | lock_patience(level);
}

unsigned allocator_wait_flags(const struct allocator_reservation *space)
{
    const struct allocator_patience *patience = space->patience;
    return flags_at(space, patience != NULL ? MAX(patience->level, LOCK_PATIENCE_BRIEF) : 0);
}

unsigned allocator_search_flags(const struct allocator_reservation *space)
{
    return space->patience != NULL ? allocator_wait_flags(space)
                                   : flags_at(space, space->search_level);
}

void allocator_note_late(struct allocator_reservation *space, struct lock_name name)
{
    space->has_met_late = true;
    if (space->patience != NULL)
        space->patience->awaited = name;
}

void allocator_drop_group(struct allocator_reservation *space, uint32_t index)
{
    struct allocator *allocator = space->volume->allocator;
    struct allocator_group *group = space->groups[index];
    struct cluster_lock *lock = group->lock;
    allocator_hints_note_header(allocator, group->number, group->header->bytes);
    if (free_extents_count(&group->extents) != group->told_count)
        allocator_settle_later(allocator);
    for (uint32_t i = index + 1; i < space->group_count; i++)
        space->groups[i - 1] = space->groups[i];
    space->group_count--;
    group->user = NULL;
    group->lock = NULL;
    cluster_lock_release(lock, LOCK_EXCLUSIVE);
    cluster_lock_put(lock);
}

void allocator_drop_number(struct allocator_reservation *space, uint32_t number)
{
    for (uint32_t i = 0; i < space->group_count; i++) {
        if (space->groups[i]->number == number) {
            allocator_drop_group(space, i);
            return;
        }
    }
}

static int acquire_if_here(struct allocator_reservation *space, struct cluster_lock *lock)
{
    int result = cluster_lock_is_cached(lock, LOCK_EXCLUSIVE)
                     ? cluster_lock_acquire(lock, LOCK_EXCLUSIVE, LOCK_TRY)
                     : -EAGAIN;
    if (result != -EAGAIN)
        return result;
    allocator_note_late(space, cluster_lock_name(lock));
    return -EINPROGRESS;
}

// Even a try has a limit, because the lock's master may be cut off.
static int acquire(struct allocator_reservation *space, struct cluster_lock *lock, uint32_t number,
                   bool may_wait)
{
    if (may_wait && space->patience != NULL && space->patience->level == 0)
        return acquire_if_here(space, lock);
    bool is_wanted = allocator_is_wanted(space, number);
    unsigned flags = is_wanted ? allocator_wait_flags(space) : allocator_search_flags(space);
    if (!may_wait)
        flags = (flags & ~(unsigned)LOCK_INTERRUPTIBLE) | LOCK_TRY;
    int result = cluster_lock_acquire(lock, LOCK_EXCLUSIVE, flags);
    if (result != -EINPROGRESS)
        return result;
    allocator_note_late(space, cluster_lock_name(lock));
    return is_wanted ? -EINPROGRESS : -EAGAIN;
}

int allocator_hold(struct allocator_reservation *space, uint32_t number, bool may_wait)
{
    struct allocator *allocator = space->volume->allocator;
    CHECK(allocator_is_known(allocator, number) && space->group_count < ALLOCATOR_GROUPS_MAX);
    uint32_t held = space->group_count;
    bool is_in_order = held == 0 || space->groups[held - 1]->number < number;
    struct cluster_lock *lock = cluster_lock_get(space->volume->locks, lock_name_ag(number));
    int result = acquire(space, lock, number, may_wait && is_in_order);
    if (result == 0) {
        struct allocator_group *group;
        result = allocator_group_load(allocator, number, lock, &group);
        if (result == 0) {
            group->lock = lock;
            add_held(space, group);
            result = allocator_group_complete(space, group);
            if (result != 0)
                allocator_drop_number(space, number);
            return result;
        }
        cluster_lock_release(lock, LOCK_EXCLUSIVE);
    }
    cluster_lock_put(lock);
    return result;
}

bool allocator_is_bad(const struct allocator *allocator, uint32_t number)
{
    return (allocator->states[number] & GROUP_BAD) != 0 && !SABOTAGE(allocator_use_bad_group);
}

bool allocator_note_bad(struct allocator *allocator, uint32_t number, int result)
{
    struct volume *volume = allocator->volume;
    if (!error_is_check(result) || volume_check(volume) != 0 || SABOTAGE(allocator_use_bad_group))
        return false;
    if (!allocator_is_bad(allocator, number))
        log_event(volume->log, LOG_LEVEL_WARNING, -result, "volume.damage",
                  "allocation group %u is damaged and is no longer used: run fsck.lunfs to repair "
                  "it and recover its free space",
                  number);
    allocator->states[number] |= GROUP_BAD;
    return true;
}

bool allocator_is_wanted(const struct allocator_reservation *space, uint32_t number)
{
    for (uint32_t i = 0; i < space->wanted_group_count; i++) {
        if (space->wanted_groups[i] == number)
            return true;
    }
    return false;
}

static int hold_unless_bad(struct allocator_reservation *space, uint32_t number)
{
    struct allocator *allocator = space->volume->allocator;
    int result = allocator_is_bad(allocator, number) ? 0 : allocator_hold(space, number, true);
    return allocator_note_bad(allocator, number, result) ? 0 : result;
}

int allocator_hold_wanted(struct allocator_reservation *space, uint32_t extra)
{
    bool has_extra = extra != GROUP_NONE && !allocator_is_wanted(space, extra);
    int result = 0;
    for (uint32_t i = 0; result == 0 && (i < space->wanted_group_count || has_extra);) {
        bool is_extra_next =
            has_extra && (i == space->wanted_group_count || extra < space->wanted_groups[i]);
        result = hold_unless_bad(space, is_extra_next ? extra : space->wanted_groups[i++]);
        has_extra = has_extra && !is_extra_next;
    }
    if (result != 0)
        allocator_release(space);
    return result;
}
