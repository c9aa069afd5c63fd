// SPDX-License-Identifier: Apache-2.0
// Which groups a reservation holds. In this order, until what is wanted is there:
//
//   1 own groups (and the goal's, if its lock is here)    waits for the lock, if the order allows
//   2 an own group that nobody has used yet                written now (rule 16)
//   3 other groups whose lock is here, or can be had at once
//   4 another group that nobody has used yet
//   5 the other group that has most                        waits for its lock
//   6 any group whose header says that it has room         reads them, first without locks
//   7 several groups together; then the same after what is busy was committed
//
// Steps 1 to 5 go by hints (allocator_hints.h), and read or lock a fixed number of groups at most
// (rule 90). Only 6 and 7, which look at every group, can find that the volume is full. Nodes come
// from the margins only if 1 to 4 find nothing outside of them.
//
// Each wait of these steps is brief, and a group whose lock is late is passed over (rule 137). If
// that leaves nothing, all steps are repeated with more patience, and in the end without a limit.
#include <sys/param.h>

#include "base/check.h"
#include "base/error.h"
#include "base/sabotage.h"
#include "fs/allocator/allocator_group.h"
#include "fs/locks/cluster_lock.h"
#include "fs/locks/lock_types.h"
#include "fs/volume/volume.h"

enum {
    HINTS_MAX = 256,      // groups that one step considers; the next time it takes others
    TRIES_MAX = 8,        // locks that one step asks for
    OWN_PROBES_MAX = 8,   // headers that are read for step 1
    OTHER_PROBES_MAX = 32 // and for step 3
};

static const uint64_t probe_interval_ns = 1000000000;

static uint32_t group_count(const struct allocator_reservation *space)
{
    return space->volume->geometry.ag_count;
}

static bool is_good(const struct allocator *allocator, uint32_t number)
{
    return allocator->states[number] == GROUP_KNOWN;
}

static bool is_lock_here(struct volume *volume, uint32_t number)
{
    struct cluster_lock *lock = cluster_lock_get(volume->locks, lock_name_ag(number));
    bool is_here = cluster_lock_is_cached(lock, LOCK_EXCLUSIVE);
    cluster_lock_put(lock);
    return is_here;
}

static bool pass_if_late(struct allocator_reservation *space, uint32_t number)
{
    struct cluster_lock *lock = cluster_lock_get(space->volume->locks, lock_name_ag(number));
    bool is_late =
        cluster_lock_is_late(lock, allocator_search_flags(space)) && cluster_lock_is_coming(lock);
    cluster_lock_put(lock);
    if (is_late)
        allocator_note_late(space, lock_name_ag(number));
    return is_late;
}

// --- what is wanted ----------------------------------------------------------------------------

// Blocks for data, and for all that the reservation is to serve at its depth.
struct amount {
    uint64_t data, all;
};

static struct amount held_amount(const struct allocator_reservation *space)
{
    struct amount amount = {0, allocator_held_usable(space, space->depth)};
    for (uint32_t i = 0; i < space->group_count; i++) {
        const struct allocator_group *group = space->groups[i];
        amount.data += allocator_hints_without_scraps(
            space, group->number, allocator_group_usable(group, ALLOCATOR_FOR_DATA));
    }
    return amount;
}

static struct amount with_group(const struct allocator_reservation *space, struct amount amount,
                                uint32_t number)
{
    const struct allocator *allocator = space->volume->allocator;
    amount.data += allocator_hints_without_scraps(
        space, number, allocator_hints_room(allocator, number, ALLOCATOR_FOR_DATA));
    amount.all += allocator_hints_room(allocator, number, space->depth);
    return amount;
}

static bool serves(const struct allocator_reservation *space, struct amount amount, bool at_best)
{
    uint64_t half_group = UINT64_C(1) << (space->volume->geometry.ag_block_shift - 1);
    uint64_t data =
        MAX(space->data_blocks_min, at_best ? MIN(space->data_blocks_wanted, half_group) : 0);
    uint64_t nodes = at_best ? space->node_blocks : space->node_blocks_min;
    return amount.data >= data && amount.all >= data + nodes;
}

static bool is_served(const struct allocator_reservation *space, bool at_best)
{
    return serves(space, held_amount(space), at_best);
}

static bool may_serve_alone(const struct allocator_reservation *space, uint32_t number)
{
    return is_good(space->volume->allocator, number) &&
           serves(space, with_group(space, (struct amount){0, 0}, number), false);
}

// --- steps 1 and 3 -----------------------------------------------------------------------------

// A search over candidates: the first that serves all wants stays held; else the best is
// remembered.
struct candidates {
    struct allocator_reservation *space;
    struct amount held; // before
    bool may_wait;
    unsigned tries;
    uint32_t best; // GROUP_NONE: there is none
    uint64_t best_room;
};

static struct candidates search_begin(struct allocator_reservation *space, bool may_wait)
{
    return (struct candidates){space, held_amount(space), may_wait, .best = GROUP_NONE};
}

// 0: held, and it serves; -EAGAIN: not; other errors end the search.
static int try_hold(struct candidates *search, uint32_t number, bool at_best)
{
    struct allocator_reservation *space = search->space;
    search->tries++;
    int result = allocator_hold(space, number, search->may_wait);
    if (result != 0)
        return allocator_note_bad(space->volume->allocator, number, result) ? -EAGAIN : result;
    if (is_served(space, at_best))
        return 0;
    allocator_drop_number(space, number);
    return -EAGAIN;
}

static void remember(struct candidates *search, uint32_t number)
{
    struct amount amount = with_group(search->space, search->held, number);
    if (serves(search->space, amount, false) && amount.all > search->best_room &&
        !pass_if_late(search->space, number)) {
        search->best = number;
        search->best_room = amount.all;
    }
}

static bool is_candidate(const struct allocator_reservation *space, uint32_t number)
{
    return is_good(space->volume->allocator, number) &&
           allocator_held_group(space, number) == NULL && !allocator_is_passed(space, number);
}

static int try_candidate(struct candidates *search, uint32_t number)
{
    struct allocator_reservation *space = search->space;
    if (!is_candidate(space, number))
        return -EAGAIN;
    bool is_unknown = space->volume->allocator->hints.free_counts[number] == HINT_UNKNOWN;
    bool is_worth_it = (is_unknown && search->may_wait) ||
                       serves(space, with_group(space, search->held, number), true);
    // The node that is late with one lock may have many.
    if (space->has_met_late && search->may_wait && !is_lock_here(space->volume, number))
        is_worth_it = false;
    int result =
        is_worth_it && search->tries < TRIES_MAX ? try_hold(search, number, true) : -EAGAIN;
    if (result == -EAGAIN && is_candidate(space, number))
        remember(search, number);
    return result;
}

static int take_best(struct candidates *search)
{
    return search->best != GROUP_NONE ? try_hold(search, search->best, false) : -EAGAIN;
}

// The goal's group, if it is ours or its lock is here.
static int try_goal_group(struct candidates *search)
{
    struct volume *volume = search->space->volume;
    uint32_t number;
    if (!geometry_ag_of_block(&volume->geometry, search->space->goal, &number))
        return -EAGAIN;
    bool is_here = volume->allocator->groups[number] != NULL && is_lock_here(volume, number);
    return allocator_is_own(volume, number) || is_here ? try_candidate(search, number) : -EAGAIN;
}

static uint32_t own_count(const struct volume *volume)
{
    uint32_t count = volume->geometry.ag_count, slots = volume->geometry.slot_count;
    return (count + slots - 1 - MIN(volume->slot, count)) / slots;
}

static uint32_t own_group(const struct volume *volume, uint32_t index)
{
    return volume->slot + index % own_count(volume) * volume->geometry.slot_count;
}

static int try_own(struct allocator_reservation *space)
{
    struct volume *volume = space->volume;
    struct candidates search = search_begin(space, true);
    uint32_t first = volume->allocator->own_current / volume->geometry.slot_count;
    int result = try_goal_group(&search);
    for (uint32_t i = 0; i < MIN(own_count(volume), HINTS_MAX) && result == -EAGAIN; i++) {
        uint32_t number = own_group(volume, first + i);
        result = try_candidate(&search, number);
        if (result == 0)
            volume->allocator->own_current = number;
    }
    if (result == -EAGAIN && own_count(volume) > HINTS_MAX)
        volume->allocator->own_current = own_group(volume, first + HINTS_MAX);
    return result == -EAGAIN ? take_best(&search) : result;
}

// Each node stays with the group that it used last, so that the nodes keep out of each other's way.
static int try_some_others(struct allocator_reservation *space, bool are_here)
{
    struct volume *volume = space->volume;
    struct allocator *allocator = volume->allocator;
    struct candidates search = search_begin(space, false);
    uint32_t first = allocator->other_current;
    int result = -EAGAIN;
    for (uint32_t i = 0; i < MIN(group_count(space), HINTS_MAX) && result == -EAGAIN; i++) {
        uint32_t number = (uint32_t)(((uint64_t)first + i) % group_count(space));
        if (allocator_is_own(volume, number) || (allocator->groups[number] != NULL) != are_here)
            continue;
        result = try_candidate(&search, number);
        if (result == 0)
            allocator->other_current = number;
    }
    return result == -EAGAIN ? take_best(&search) : result;
}

static int try_others(struct allocator_reservation *space)
{
    struct allocator *allocator = space->volume->allocator;
    int result = try_some_others(space, true);
    if (result == -EAGAIN)
        result = try_some_others(space, false);
    if (result == -EAGAIN && group_count(space) > HINTS_MAX)
        allocator->other_current = (allocator->other_current + HINTS_MAX) % group_count(space);
    return result;
}

// Other nodes free blocks too, so a few hints are renewed each second in which they fail.
static bool probe(struct allocator_reservation *space, bool own)
{
    struct volume *volume = space->volume;
    struct allocator *allocator = volume->allocator;
    struct allocator_hints *hints = &allocator->hints;
    uint64_t now_ns = environment_boot_ns(volume->environment);
    uint32_t count =
        own ? MIN(own_count(volume), OWN_PROBES_MAX) : MIN(group_count(space), OTHER_PROBES_MAX);
    if (now_ns < hints->probe_after_ns[own])
        return false;
    hints->probe_after_ns[own] = now_ns + probe_interval_ns;
    for (uint32_t i = 0; i < count; i++) {
        uint32_t number =
            own ? own_group(volume, hints->next_own++) : allocator_hints_next(allocator);
        bool was_useful = may_serve_alone(space, number);
        allocator_hints_read(allocator, number);
        if (!was_useful && may_serve_alone(space, number)) {
            allocator_begin_at(allocator, number);
            return true;
        }
    }
    return false;
}

static int try_with_wanted(struct allocator_reservation *space, bool own)
{
    int result = allocator_hold_wanted(space, GROUP_NONE);
    if (result != 0 || is_served(space, true))
        return result;
    result = own ? try_own(space) : try_others(space);
    // The groups that are held anyway may serve what no other can.
    if (result == -EAGAIN)
        result = is_served(space, false) ? 0 : -ENOSPC;
    if (result != 0)
        allocator_release(space);
    return result;
}

// Steps 1 and 2, or 3 and 4. Here and below, -ENOSPC means that nothing was found or is held.
static int choose_among(struct allocator_reservation *space, bool own, int *refusal)
{
    struct volume *volume = space->volume;
    for (;;) {
        int result = try_with_wanted(space, own);
        if (result != -ENOSPC)
            return result;
        if (probe(space, own))
            continue;
        result = allocator_map_add_group(volume, own, allocator_search_flags(space));
        if (result == -EINPROGRESS) {
            allocator_note_late(space, lock_name_ag_map());
            return -ENOSPC;
        }
        // The map is damaged: what this node knew of it before still serves.
        bool is_damaged = error_is_check(result) && volume_check(volume) == 0;
        if (is_damaged)
            *refusal = result;
        if (result != 0)
            return is_damaged || result == -ENOENT ? -ENOSPC : result;
    }
}

// --- steps 5 to 7 ------------------------------------------------------------------------------

static int wait_for_group(struct allocator_reservation *space, uint32_t number)
{
    int result = allocator_hold_wanted(space, number);
    if (result == 0 && is_served(space, false)) {
        allocator_begin_at(space->volume->allocator, number);
        return 0;
    }
    allocator_release(space);
    return result != 0 && result != -EAGAIN ? result : -ENOSPC;
}

static int wait_for_best(struct allocator_reservation *space)
{
    int result = -ENOSPC;
    for (unsigned tries = 0; tries < TRIES_MAX && result == -ENOSPC; tries++) {
        struct candidates search = search_begin(space, true);
        uint64_t first = space->volume->allocator->other_current;
        for (uint32_t i = 0; i < group_count(space); i++) {
            uint32_t number = (uint32_t)((first + i) % group_count(space));
            if (is_candidate(space, number))
                remember(&search, number);
        }
        if (search.best == GROUP_NONE)
            break;
        result = wait_for_group(space, search.best);
    }
    return result;
}

static int look_at_group(struct allocator_reservation *space, uint32_t number, bool takes_lock)
{
    struct allocator *allocator = space->volume->allocator;
    int result = 0;
    if (!is_good(allocator, number))
        return -ENOSPC;
    if (takes_lock)
        result = allocator_hints_look(allocator, number, allocator_search_flags(space));
    else
        allocator_hints_read(allocator, number);
    if (result == -EINPROGRESS) {
        allocator_note_late(space, lock_name_ag(number));
        return -ENOSPC;
    }
    if (result != 0)
        return allocator_note_bad(allocator, number, result) ? -ENOSPC : result;
    return may_serve_alone(space, number) ? wait_for_group(space, number) : -ENOSPC;
}

static int look_at_all(struct allocator_reservation *space, bool takes_locks)
{
    struct volume *volume = space->volume;
    uint32_t count = group_count(space);
    uint64_t first = volume->allocator->hints.next_any + volume->slot * OTHER_PROBES_MAX;
    int result = -ENOSPC;
    if (space->has_met_late && !takes_locks) // the map's lock may be that one
        allocator_hints_read_map(volume->allocator);
    for (uint32_t i = 0; i < count && result == -ENOSPC; i++) {
        result = look_at_group(space, allocator_hints_spread(first + i, count), takes_locks);
        coroutine_pause_in_loop(volume->scheduler, i);
    }
    return result;
}

// What has nothing to give is let go again.
static int gather_group(struct allocator_reservation *space, uint32_t number)
{
    struct allocator *allocator = space->volume->allocator;
    bool must_hold = allocator_is_wanted(space, number) && !allocator_is_bad(allocator, number);
    bool may_give = is_good(allocator, number) && !is_served(space, false) &&
                    allocator_hints_room(allocator, number, space->depth) > 0 &&
                    space->group_count + space->wanted_group_count < ALLOCATOR_GROUPS_MAX;
    if (!must_hold && !may_give)
        return 0;
    int result = allocator_hold(space, number, true);
    if (result != 0)
        return result == -EAGAIN || allocator_note_bad(allocator, number, result) ? 0 : result;
    if (!must_hold &&
        allocator_group_usable(allocator_held_group(space, number), space->depth) == 0)
        allocator_drop_number(space, number);
    return 0;
}

static int gather(struct allocator_reservation *space)
{
    int result = 0;
    for (uint32_t number = 0; number < group_count(space) && result == 0; number++)
        result = gather_group(space, number);
    if (result == 0 && !is_served(space, false))
        result = -ENOSPC;
    if (result != 0)
        allocator_release(space);
    return result;
}

static int choose_from_all(struct allocator_reservation *space)
{
    int result = look_at_all(space, false);
    if (result == -ENOSPC)
        result = look_at_all(space, true);
    if (result == -ENOSPC)
        result = gather(space);
    if (result != -ENOSPC)
        return result;
    result = allocator_busy_wait(space->volume->allocator);
    if (result == 0)
        result = wait_for_best(space);
    return result == -ENOSPC ? gather(space) : result;
}

// --- all steps ---------------------------------------------------------------------------------

static int choose_at(struct allocator_reservation *space, enum allocator_purpose depth,
                     int *refusal)
{
    space->depth = depth;
    int result = choose_among(space, true, refusal);
    return result == -ENOSPC ? choose_among(space, false, refusal) : result;
}

// -EAGAIN: nothing was found, but a late lock might have changed that. A caller that can do without
// data does so then. Doing without a node costs too much (rule 86).
static int choose_within(struct allocator_reservation *space, unsigned level)
{
    int refusal = -ENOSPC, result = -ENOSPC;
    bool may_do_without = space->is_optional && space->data_blocks_wanted > 0;
    space->search_level = level;
    space->has_met_late = false;
    if (space->data_blocks_wanted == 0)
        result = choose_at(space, ALLOCATOR_FOR_DATA, &refusal);
    if (result == -ENOSPC)
        result = choose_at(space, space->purpose, &refusal);
    if (result == -ENOSPC)
        result = wait_for_best(space);
    if (result == -ENOSPC && !space->is_optional)
        result = choose_from_all(space);
    else if (result == -ENOSPC && space->has_met_late && !may_do_without)
        result = look_at_all(space, false);
    if (result == -ENOSPC && space->has_met_late && !may_do_without)
        return -EAGAIN;
    if (result == -ENOSPC && space->data_blocks_min <= 1 && !space->is_optional)
        space->volume->allocator->is_exhausted = true;
    if (result == 0 && space->data_blocks_min > 0)
        space->volume->allocator->is_exhausted = false;
    return result == -ENOSPC ? refusal : result;
}

// The second level outlasts a healthy node that is busy, or keeps the lock for a while (rule 66).
static int choose(struct allocator_reservation *space)
{
    int result = choose_within(space, SABOTAGE(late_search_waits) ? 0 : LOCK_PATIENCE_BRIEF);
    if (result == -EAGAIN && space->patience != NULL)
        return -EINPROGRESS;
    if (result == -EAGAIN)
        result = choose_within(space, LOCK_PATIENCE_BRIEF + 4);
    return result == -EAGAIN ? choose_within(space, 0) : result;
}

static int check_wanted_known(struct allocator_reservation *space)
{
    struct volume *volume = space->volume;
    for (uint32_t i = 0; i < space->wanted_group_count; i++) {
        uint32_t number = space->wanted_groups[i];
        if (allocator_is_known(volume->allocator, number))
            continue;
        int result = allocator_map_learn(volume, number, allocator_wait_flags(space));
        if (result == -EINPROGRESS)
            allocator_note_late(space, lock_name_ag_map());
        if (result != 0)
            return result;
        if (allocator_is_known(volume->allocator, number))
            continue;
        return cache_report_damage(
            volume->cache, -ERROR_CORRUPT_FREE_SPACE,
            "allocation group %u: attempt to free blocks in a group that was never used", number);
    }
    return 0;
}

int allocator_reserve(struct allocator_reservation *space)
{
    CHECK(space->group_count == 0 && space->freed == NULL);
    int result = volume_check(space->volume);
    if (result == 0 && space->needs_commit)
        result = allocator_busy_wait(space->volume->allocator);
    space->needs_commit = space->needs_retry = false;
    if (result == 0)
        result = check_wanted_known(space);
    if (result != 0)
        return result;
    uint64_t block_count = space->volume->geometry.block_count;
    result = choose(space);
    if (result == -ENOSPC && !space->is_optional && allocator_has_grown(space->volume, block_count))
        result = choose(space);
    return result;
}
