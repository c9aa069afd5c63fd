// SPDX-License-Identifier: Apache-2.0
// What an operation does with free space inside its handle, and the reservation around it. Which
// groups a reservation holds is decided in allocator_choose.c; what a group looks like is in
// allocator_group.c.
#include "fs/allocator/allocator.h"

#include <stdlib.h>
#include <sys/param.h>

#include "base/check.h"
#include "base/error.h"
#include "base/sabotage.h"
#include "fs/allocator/allocator_discard.h"
#include "fs/allocator/allocator_group.h"
#include "fs/locks/cluster_lock.h"
#include "fs/volume/volume.h"

// Attempts of one operation; each learns what the one before did not know.
enum { RETRIES_MAX = 32, COMMITS_MAX = 4 };

// Slots for groups that are known beforehand; the others are for what attempts find out. The
// last one is for a group that has free blocks.
enum { WANTED_GROUPS_MAX = ALLOCATOR_GROUPS_MAX - 4, FOUND_GROUPS_MAX = ALLOCATOR_GROUPS_MAX - 1 };

struct allocator *allocator_new(struct volume *volume)
{
    struct allocator *allocator = calloc(1, sizeof(*allocator));
    CHECK(allocator != NULL);
    uint32_t count = volume->geometry.ag_count;
    allocator->volume = volume;
    allocator->groups = calloc(count, sizeof(allocator->groups[0]));
    allocator->states = calloc(count, 1);
    CHECK(allocator->groups != NULL && allocator->states != NULL);
    allocator_hints_grow(allocator, 0, count);
    allocator->other_current =
        (uint32_t)((uint64_t)count * volume->slot / volume->geometry.slot_count);
    allocator->own_current = volume->slot < count ? volume->slot : 0;
    TAILQ_INIT(&allocator->busy);
    wait_queue_init(&allocator->released);
    wait_queue_init(&allocator->summed);
    allocator->settler.allocator = allocator;
    allocator->discarder = discarder_new(allocator);
    return allocator;
}

void allocator_close(struct allocator *allocator)
{
    for (uint32_t i = 0; i < allocator->volume->geometry.ag_count; i++)
        CHECK(allocator->groups[i] == NULL);
    CHECK(!allocator->settler.is_armed && !allocator->settler.is_running);
    CHECK(TAILQ_EMPTY(&allocator->busy) && wait_queue_is_empty(&allocator->released));
    discarder_free(allocator->discarder);
    free(allocator->groups);
    free(allocator->hints.free_counts);
    free(allocator->hints.scrap_counts);
    free(allocator->states);
    free(allocator);
}

// --- wants -----------------------------------------------------------------------------------

void allocator_reservation_init(struct allocator_reservation *space, struct volume *volume,
                                uint64_t goal)
{
    *space = (struct allocator_reservation){
        .volume = volume, .goal = goal, .purpose = ALLOCATOR_FOR_METADATA};
}

void allocator_want_data(struct allocator_reservation *space, uint64_t min, uint64_t wanted)
{
    CHECK(min <= wanted);
    space->data_blocks_min = min;
    space->data_blocks_wanted = wanted;
}

void allocator_want_nodes(struct allocator_reservation *space, uint64_t count)
{
    space->node_blocks_min += count;
    space->node_blocks += count;
}

void allocator_allow_margin(struct allocator_reservation *space)
{
    space->purpose = ALLOCATOR_FOR_FREEING;
}

void allocator_set_purpose(struct allocator_reservation *space, enum allocator_purpose purpose)
{
    space->purpose = purpose;
}

void allocator_set_optional(struct allocator_reservation *space)
{
    space->is_optional = true;
}

void allocator_set_impatient(struct allocator_reservation *space,
                             struct allocator_patience *patience)
{
    space->patience = patience;
}

void allocator_allow_interrupt(struct allocator_reservation *space)
{
    space->is_interruptible = true;
}

static bool want_group(struct allocator_reservation *space, uint32_t number, uint32_t count_max)
{
    uint32_t at = 0;
    while (at < space->wanted_group_count && space->wanted_groups[at] < number)
        at++;
    if (at < space->wanted_group_count && space->wanted_groups[at] == number)
        return true;
    if (space->wanted_group_count >= count_max)
        return false;
    for (uint32_t i = space->wanted_group_count; i > at; i--)
        space->wanted_groups[i] = space->wanted_groups[i - 1];
    space->wanted_groups[at] = number;
    space->wanted_group_count++;
    return true;
}

bool allocator_want_free(struct allocator_reservation *space, uint64_t block)
{
    uint32_t number;
    if (!geometry_ag_of_block(&space->volume->geometry, block, &number))
        return true;
    return want_group(space, number, WANTED_GROUPS_MAX);
}

// --- the handle ------------------------------------------------------------------------------

uint32_t allocator_credits(const struct allocator_reservation *space, uint32_t change_count)
{
    uint32_t credits = 0, most = 0, most_sharing = 0;
    uint32_t nodes = (uint32_t)space->node_blocks;
    for (uint32_t i = 0; i < space->group_count; i++) {
        const struct free_extents *extents = &space->groups[i]->extents;
        uint32_t fixed = free_extents_credits(extents, 0, nodes);
        uint32_t changes = free_extents_credits(extents, change_count, nodes) - fixed;
        credits += fixed;
        most = changes > most ? changes : most;
        uint32_t sharing = space->sharing_changes > 0
                               ? reference_counts_credits(&space->groups[i]->references)
                               : 0;
        most_sharing = sharing > most_sharing ? sharing : most_sharing;
    }
    // Each freed node is revoked, and what is freed may lie in any of the groups.
    return credits + most + change_count + space->sharing_changes * most_sharing;
}

int allocator_begin(struct allocator_reservation *space, uint32_t credits, uint32_t change_count,
                    struct journal_handle **handle)
{
    struct journal *journal = space->volume->journal;
    space->changes_left = change_count + space->changes_noted;
    space->data_blocks_used = space->node_blocks_used = space->inode_taken = 0;
    // Few of the changes that a caller allows for ever happen, so it gets as many as fit.
    uint32_t most = journal_credits_max(journal);
    space->is_cut_short = credits + allocator_credits(space, space->changes_left) > most;
    while (space->changes_left > 0 &&
           credits + allocator_credits(space, space->changes_left) > most)
        space->changes_left -= 1 + space->changes_left / 16;
    credits += allocator_credits(space, space->changes_left);
    return credits > most ? -ERROR_JOURNAL_FULL
                          : journal_transaction_begin(journal, credits, handle);
}

static void settle_handle(struct allocator_reservation *space)
{
    CHECK(space->freed == NULL);
    for (uint32_t i = 0; i < space->group_count; i++)
        space->groups[i]->is_balanced = space->groups[i]->is_lowered = false;
}

static void note_lowered(struct allocator_reservation *space, const struct journal_handle *handle)
{
    for (uint32_t i = 0; i < space->group_count; i++) {
        if (space->groups[i]->is_lowered)
            space->groups[i]->lowered_ticket = journal_transaction_ticket(handle);
    }
}

void allocator_end(struct allocator_reservation *space, struct journal_handle *handle)
{
    allocator_busy_publish(space);
    note_lowered(space, handle);
    settle_handle(space);
    journal_transaction_end(handle);
}

// The number is free again, and its locks are here.
static void give_number_back(struct allocator_reservation *space)
{
    uint32_t number;
    if (space->inode_taken == 0 ||
        !geometry_ag_of_block(&space->volume->geometry, space->inode_taken, &number))
        return;
    struct allocator_group *group = allocator_held_group(space, number);
    if (space->inode_taken < group->lowest_skipped)
        group->lowest_skipped = space->inode_taken;
}

void allocator_abort(struct allocator_reservation *space, struct journal_handle *handle)
{
    journal_transaction_abort(handle);
    allocator_busy_undo(space);
    give_number_back(space);
    settle_handle(space);
}

void allocator_release(struct allocator_reservation *space)
{
    CHECK(space->freed == NULL);
    while (space->group_count > 0)
        allocator_drop_group(space, space->group_count - 1);
}

bool allocator_must_retry(struct allocator_reservation *space, int *result)
{
    if (*result != -EAGAIN || !space->needs_retry)
        return false;
    if (++space->retry_count <= RETRIES_MAX && space->commit_count <= COMMITS_MAX)
        return true;
    *result = -ERROR_JOURNAL_FULL;
    return false;
}

// --- inside the handle -----------------------------------------------------------------------

int allocator_retry(struct allocator_reservation *space, bool needs_commit)
{
    space->needs_retry = true;
    space->needs_commit = needs_commit;
    space->commit_count += needs_commit;
    return -EAGAIN;
}

static int retry(struct allocator_reservation *space)
{
    return allocator_retry(space, false);
}

// What a group's own tree lacks comes with a commit; from a damaged group one turns away.
int allocator_note_result(struct allocator_reservation *space, const struct allocator_group *group,
                          int result)
{
    if (result == -ERROR_JOURNAL_FULL)
        return result;
    if (allocator_note_bad(space->volume->allocator, group->number, result))
        return retry(space);
    return result == -EAGAIN && !space->needs_retry ? allocator_retry(space, true) : result;
}

// One change more: the credits were reckoned for so many.
int allocator_spend_change(struct allocator_reservation *space)
{
    if (space->changes_left == 0 && space->is_cut_short)
        return -ERROR_JOURNAL_FULL;
    if (space->changes_left == 0) {
        space->changes_noted += 4 + space->changes_noted;
        return retry(space);
    }
    space->changes_left--;
    return 0;
}

static int take_run(struct allocator_reservation *space, struct allocator_group *group,
                    struct journal_handle *handle, const struct run_request *request,
                    struct block_run *run)
{
    int result = allocator_group_prepare(group, handle);
    if (result == 0)
        result = allocator_group_find(group, request, run);
    if (result == -ENOSPC && request->is_hasty)
        allocator_hints_note_scraps(group);
    if (result == 0)
        result = free_extents_take(&group->extents, handle, run->start_block, run->block_count);
    if (result == 0)
        allocator_hints_note_taken(group, run->block_count);
    return allocator_note_result(space, group, result);
}

static uint64_t goal_in_group(const struct allocator_group *group, uint64_t goal)
{
    const struct free_extents *extents = &group->extents;
    bool is_inside =
        goal > extents->first_block && goal - extents->first_block < extents->block_count;
    return is_inside ? goal : 0;
}

// Tries the goal's group, then the others that are held.
static int take_anywhere(struct allocator_reservation *space, struct journal_handle *handle,
                         enum allocator_purpose purpose, uint64_t goal, struct run_request *request,
                         struct block_run *run)
{
    uint64_t max = request->max;
    int result = -ENOSPC;
    for (int pass = 0; pass < 2; pass++) {
        for (uint32_t i = 0; i < space->group_count && result == -ENOSPC; i++) {
            struct allocator_group *group = space->groups[i];
            uint64_t usable = allocator_group_usable(group, purpose);
            request->goal = goal_in_group(group, goal);
            if ((request->goal != 0) != (pass == 0) || usable < request->min)
                continue;
            request->max = max < usable ? max : usable;
            result = take_run(space, group, handle, request, run);
        }
    }
    return result;
}

static uint64_t left(uint64_t total, uint64_t used)
{
    return total > used ? total - used : 0;
}

// Their free space is in shorter pieces than are asked for.
static int try_other_groups(struct allocator_reservation *space)
{
    if (space->passed_count + space->group_count > ALLOCATOR_PASSED_MAX)
        return -ENOSPC;
    for (uint32_t i = 0; i < space->group_count; i++)
        space->passed_groups[space->passed_count++] = space->groups[i]->number;
    return retry(space);
}

int allocator_allocate(struct allocator_reservation *space, struct journal_handle *handle,
                       uint64_t goal, uint64_t min, uint64_t max, uint64_t alignment,
                       struct block_run *run)
{
    CHECK(min > 0 && min <= max && alignment > 0 && (alignment & (alignment - 1)) == 0);
    uint64_t nodes = left(space->node_blocks_min, space->node_blocks_used);
    uint64_t usable = MIN(allocator_held_usable(space, ALLOCATOR_FOR_DATA),
                          left(allocator_held_usable(space, space->depth), nodes));
    if (usable < min) {
        if (space->data_blocks_used > 0)
            return -ENOSPC;
        if (space->data_blocks_min < min)
            allocator_want_data(space, min, max);
        return retry(space);
    }
    int result = allocator_spend_change(space);
    if (result != 0)
        return result;
    struct run_request request = {.min = min,
                                  .max = max < usable ? max : usable,
                                  .alignment = alignment,
                                  .is_hasty = space->is_optional && min > 1};
    result = take_anywhere(space, handle, ALLOCATOR_FOR_DATA, goal != 0 ? goal : space->goal,
                           &request, run);
    if (result == 0)
        space->data_blocks_used += run->block_count;
    return result == -ENOSPC && request.is_hasty ? try_other_groups(space) : result;
}

// The next attempt insists only on what this one has shown to be necessary: a volume that has just
// that many blocks left must serve it.
static int want_one_more_node(struct allocator_reservation *space)
{
    space->node_blocks_min = MAX(space->node_blocks_min, space->node_blocks_used) + 1;
    if (space->node_blocks < space->node_blocks_min)
        space->node_blocks += 4 + space->node_blocks;
    return retry(space);
}

static int spend_node(struct allocator_reservation *space)
{
    return space->node_blocks_used < space->node_blocks ? 0 : want_one_more_node(space);
}

int allocator_allocate_node(struct allocator_reservation *space, struct journal_handle *handle,
                            uint64_t *block)
{
    int spent = spend_node(space);
    if (spent != 0)
        return spent;
    struct block_run run = {0, 0};
    struct run_request request = {.min = 1, .max = 1, .alignment = 1};
    int result = take_anywhere(space, handle, space->depth, 0, &request, &run);
    if (result != 0)
        return result == -ENOSPC ? want_one_more_node(space) : result;
    space->node_blocks_used++;
    *block = run.start_block;
    return 0;
}

static int take_number(struct allocator_reservation *space, struct allocator_group *group,
                       struct journal_handle *handle, const struct allocator_claim *claim,
                       uint64_t *number)
{
    int result = allocator_group_prepare(group, handle);
    if (result == 0)
        result = allocator_number_find(group, claim, number);
    if (result == 0)
        result = free_extents_take(&group->extents, handle, *number, 1);
    return allocator_note_result(space, group, result);
}

void allocator_look_further(struct allocator_reservation *space)
{
    space->looks_further = true;
}

// The groups that are held have no number: another attempt goes to others, if these are known not
// to get any soon, unless enough had none.
static int pass_groups(struct allocator_reservation *space)
{
    uint32_t before = space->passed_count;
    for (uint32_t i = 0; i < space->group_count; i++) {
        struct allocator_group *group = space->groups[i];
        group->asked.is_late = group->asked.is_late || space->looks_further;
        if (group->asked.is_late && !allocator_is_passed(space, group->number) &&
            space->passed_count < ALLOCATOR_PASSED_MAX)
            space->passed_groups[space->passed_count++] = group->number;
    }
    if (space->passed_count > before)
        return retry(space);
    space->passed_count = 0;
    return ALLOCATOR_NO_NUMBER;
}

int allocator_allocate_inode(struct allocator_reservation *space, struct journal_handle *handle,
                             const struct allocator_claim *claim, uint64_t *number)
{
    bool is_pending = false;
    int result = spend_node(space);
    if (result == 0)
        result = allocator_spend_change(space);
    if (result != 0)
        return result;
    result = -ENOSPC;
    for (uint32_t i = 0; i < space->group_count && result == -ENOSPC; i++) {
        if (allocator_group_usable(space->groups[i], space->depth) == 0)
            continue;
        result = take_number(space, space->groups[i], handle, claim, number);
        if (result != NUMBERS_PENDING)
            continue;
        is_pending = true;
        result = -ENOSPC;
    }
    if (result != 0)
        return result == -ENOSPC && is_pending ? pass_groups(space) : result;
    space->node_blocks_used++;
    space->inode_taken = *number;
    return 0;
}

// --- freeing ---------------------------------------------------------------------------------

static int refuse(struct allocator_reservation *space, uint64_t block, int error, const char *what)
{
    return cache_report_damage(space->volume->cache, error, "block %llu: %s: %s",
                               (unsigned long long)block, what, error_text(error));
}

// What is given back to a damaged group is lost until fsck.lunfs finds it.
int allocator_group_to_change(struct allocator_reservation *space, uint64_t block, uint64_t count,
                              struct allocator_group **group)
{
    uint32_t number;
    const struct geometry *g = &space->volume->geometry;
    if (!geometry_is_data_range(g, block, count) || !geometry_ag_of_block(g, block, &number))
        return refuse(space, block, -ERROR_BLOCK_RANGE, "freed");
    *group = NULL;
    if (allocator_is_bad(space->volume->allocator, number))
        return 0;
    *group = allocator_held_group(space, number);
    if (*group != NULL)
        return allocator_spend_change(space);
    if (!want_group(space, number, FOUND_GROUPS_MAX))
        return -ERROR_JOURNAL_FULL;
    return retry(space);
}

int allocator_give_back(struct allocator_reservation *space, struct allocator_group *group,
                        struct journal_handle *handle, uint64_t block, uint64_t count)
{
    int result = allocator_group_prepare(group, handle);
    if (result == 0)
        result = free_extents_add(&group->extents, handle, block, count);
    if (result == -ERROR_CORRUPT_FREE_SPACE)
        return result; // more likely the one that frees is wrong
    if (result != 0)
        return allocator_note_result(space, group, result);
    if (!allocator_busy_add(group, handle, block, count))
        return refuse(space, block, -ERROR_CORRUPT_FREE_SPACE, "freed twice");
    return 0;
}

static int free_run(struct allocator_reservation *space, struct journal_handle *handle,
                    uint64_t block, uint64_t count)
{
    struct allocator_group *group;
    int result = allocator_group_to_change(space, block, count, &group);
    if (result != 0 || group == NULL)
        return result;
    return allocator_give_back(space, group, handle, block, count);
}

// What a file had when its space was given to slots or to a LUN stays theirs
// (fs/files/room_file.h).
int allocator_free(struct allocator_reservation *space, struct journal_handle *handle,
                   uint64_t block, uint64_t count)
{
    int result = 0;
    bool is_slots, is_aside;
    for (uint64_t run; count > 0 && result == 0; block += run, count -= run) {
        run = geometry_added_slots_run(&space->volume->geometry, block, count, &is_slots);
        run = lun_tables_aside_run(&space->volume->lun_tables, block, run, &is_aside);
        if ((!is_slots || SABOTAGE(slots_freed_with_file)) &&
            (!is_aside || SABOTAGE(lun_room_freed_with_file)))
            result = free_run(space, handle, block, run);
    }
    return result;
}

int allocator_free_node(struct allocator_reservation *space, struct journal_handle *handle,
                        uint64_t block)
{
    struct allocator_group *group;
    int result = allocator_group_to_change(space, block, 1, &group);
    if (result == 0)
        result = cache_revoke(space->volume->cache, handle, block);
    if (result != 0 || group == NULL)
        return result;
    return allocator_give_back(space, group, handle, block, 1);
}
