// SPDX-License-Identifier: Apache-2.0
#include "fs/files/file_blocks.h"

#include <sys/param.h>

#include "base/error.h"
#include "base/runtime/coroutine.h"
#include "base/sabotage.h"
#include "fs/allocator/allocator_usage.h"
#include "fs/files/file_map.h"
#include "fs/files/past_blocks.h"
#include "fs/files/spare_blocks.h"
#include "fs/locks/cluster_lock.h"
#include "fs/maps/map_debts.h"
#include "fs/maps/run_removal.h"
#include "fs/maps/work_slice.h"
#include "fs/structures/map_tree.h"
#include "fs/volume/volume.h"

enum { ALIGNMENT_BLOCKS = 256 }; // of large runs that continue nothing: 1 MiB

// --- giving --------------------------------------------------------------------------------------

struct allocation {
    struct inode *inode;
    uint64_t file_block, least, block_count;
    uint64_t room; // free blocks that the groups must have; 0: as many as are wanted are better
    uint64_t goal, alignment;
    bool is_optional;
    struct block_run run; // what was had
};

static int change_allocation(struct transaction *t, void *context)
{
    struct allocation *allocation = context;
    struct inode *inode = allocation->inode;
    transaction_change_inode(t, inode);
    int result =
        allocator_allocate(&t->space, t->handle, allocation->goal, allocation->least,
                           allocation->block_count, allocation->alignment, &allocation->run);
    if (result != 0)
        return result;
    struct extent extent = {
        .file_block = allocation->file_block,
        .block_count = allocation->run.block_count,
        .volume_block = allocation->run.start_block,
        .state = EXTENT_UNWRITTEN_RUN,
    };
    return extent_map_insert(inode, t->handle, &extent);
}

static int allocate(struct allocation *allocation, uint64_t *allocated)
{
    struct inode *inode = allocation->inode;
    bool is_large_start = allocation->goal == 0 && allocation->block_count >= ALIGNMENT_BLOCKS;
    allocation->alignment = is_large_start ? ALIGNMENT_BLOCKS : 1;

    struct transaction t;
    transaction_init_for_guest(&t, inode, allocation->goal != 0 ? allocation->goal : inode->number);
    allocator_want_data(&t.space, allocation->room > 0 ? allocation->room : allocation->least,
                        allocation->room > 0 ? allocation->room : allocation->block_count);
    allocator_allow_interrupt(&t.space);
    if (allocation->is_optional)
        allocator_set_optional(&t.space);
    transaction_add_cost(&t, extent_map_insert_cost(inode));
    transaction_add_space_changes(&t, 1);
    int result = transaction_run(&t, change_allocation, allocation);
    *allocated = result == 0 ? allocation->run.block_count : 0;
    return result;
}

static int allocate_at(struct inode *inode, uint64_t file_block, uint64_t block_count,
                       bool is_optional, uint64_t *allocated)
{
    struct allocation allocation = {
        .inode = inode,
        .file_block = file_block,
        .least = 1,
        .block_count = block_count < EXTENT_BLOCKS_MAX ? block_count : EXTENT_BLOCKS_MAX,
        .is_optional = is_optional,
    };
    int result = file_map_goal(inode, file_block, &allocation.goal);
    return result != 0 ? result : allocate(&allocation, allocated);
}

int file_blocks_allocate(struct inode *inode, uint64_t file_block, uint64_t block_count,
                         uint64_t *allocated)
{
    return allocate_at(inode, file_block, block_count, false, allocated);
}

int file_blocks_allocate_ahead(struct inode *inode, uint64_t file_block, uint64_t block_count,
                               uint64_t *allocated)
{
    return allocate_at(inode, file_block, block_count, true, allocated);
}

int file_blocks_allocate_long(struct inode *inode, uint64_t file_block, uint64_t least,
                              uint64_t block_count, uint64_t *allocated)
{
    struct allocation allocation = {
        .inode = inode,
        .file_block = file_block,
        .least = least,
        .block_count = block_count,
        .is_optional = true,
    };
    int result = file_map_goal(inode, file_block, &allocation.goal);
    return result != 0 ? result : allocate(&allocation, allocated);
}

int file_blocks_allocate_spare(struct inode *inode, uint64_t block_count, uint64_t goal,
                               uint64_t room)
{
    struct allocation allocation = {
        .inode = inode,
        .file_block = SPARE_BLOCKS_FOR_MOVES,
        .least = block_count,
        .block_count = block_count,
        .goal = goal,
        .room = room > block_count ? room : block_count,
    };
    uint64_t allocated;
    return allocate(&allocation, &allocated);
}

bool file_blocks_lack_room(struct inode *inode, uint64_t block_count)
{
    struct allocator_reservation space;
    allocator_reservation_init(&space, inode->volume, inode->number);
    allocator_want_data(&space, MIN(block_count, ALLOCATOR_UNIT_BLOCKS), block_count);
    allocator_allow_interrupt(&space);
    if (allocator_reserve(&space) != 0)
        return true;
    allocator_release(&space);
    return false;
}

// --- taking away ---------------------------------------------------------------------------------

// A plan is from one leaf, and from the end, so its first shared run speaks for all.
static int check_counted(struct inode *inode, const struct extent_removal *removal,
                         bool *is_counted)
{
    *is_counted = true;
    for (unsigned i = 0; i < removal->count; i++) {
        if (removal->runs[i].is_shared)
            return map_debts_is_counted(inode, &removal->runs[i], is_counted);
    }
    return 0;
}

static int plan_removal(struct transaction *t, struct inode *inode, uint64_t file_block,
                        uint64_t block_count, unsigned step_max, struct extent_removal *removal,
                        bool *is_counted)
{
    int result = extent_map_plan_removal(inode, file_block, block_count, step_max, removal);
    if (result == 0)
        result = check_counted(inode, removal, is_counted);
    for (unsigned i = 0; result == 0 && i < removal->count; i++) {
        if ((removal->runs[i].is_shared && !*is_counted) ||
            allocator_want_free(&t->space, removal->runs[i].volume_block) || i == 0)
            continue;
        result = extent_map_plan_removal(inode, file_block, block_count, i, removal);
    }
    if (result != 0)
        return result;
    allocator_allow_margin(&t->space);
    transaction_add_cost(t, extent_map_remove_cost(inode, removal->count));
    run_removal_add_cost(t, removal);
    return 0;
}

int file_blocks_plan_removal(struct transaction *t, struct inode *inode, uint64_t file_block,
                             uint64_t block_count, unsigned step_max,
                             struct extent_removal *removal)
{
    bool is_counted;
    int result = plan_removal(t, inode, file_block, block_count, step_max, removal, &is_counted);
    return result == 0 && !is_counted ? -ERROR_JOURNAL_FULL : result;
}

int file_blocks_apply_removal(struct transaction *t, struct inode *inode,
                              const struct extent_removal *removal)
{
    struct extent_removal applied = *removal;
    applied.has_more = false;
    int result = run_removal_apply(t, inode, &applied);
    return result == 0 && applied.has_more ? -ERROR_JOURNAL_FULL : result;
}

// The place is chosen after the removal, which may add the debt that the run must wait for.
static int move_to_past(struct transaction *t, struct inode *inode, const struct extent *run)
{
    struct extent_removal removal = {.runs = {*run}, .count = 1};
    struct extent past = *run;
    int result = extent_map_remove(inode, t->handle, &removal);
    if (result == 0)
        result = map_tree_next_past_block(inode, &past.file_block);
    past_blocks_note(inode->volume, inode->number);
    return result != 0 ? result : extent_map_insert(inode, t->handle, &past);
}

// A guest does not wait for debts to be paid: the shared runs do, as past blocks.
static int change_removal_in_debt(struct transaction *t, void *context)
{
    struct removal_step *step = context;
    int result = 0;
    step->applied = step->plan;
    transaction_change_inode(t, step->inode);
    for (unsigned i = 0; i < step->plan.count && result == 0; i++) {
        struct extent_removal one = {.runs = {step->plan.runs[i]}, .count = 1};
        result = one.runs[0].is_shared ? move_to_past(t, step->inode, one.runs)
                                       : run_removal_apply(t, step->inode, &one);
    }
    return result;
}

struct remover {
    struct inode *inode;
    uint64_t first, end;
    bool is_discard;
    unsigned step_max;
    bool has_more;
    struct extent last; // of the step's plan
    bool is_counted;    // that plan's shared runs (rule 93)
    bool has_met_late;  // a group's lock (rule 137)
};

static bool has_shared(const struct extent_removal *removal)
{
    for (unsigned i = 0; i < removal->count; i++) {
        if (removal->runs[i].is_shared)
            return true;
    }
    return false;
}

// So that the next step finds the counts right.
static int make_counted(struct remover *remover)
{
    const struct extent *last = &remover->last;
    int result = last->is_frozen ? map_debts_own_leaf(remover->inode, last->file_block, true) : 0;
    if (result == 0)
        result = map_debts_pay_all(remover->inode);
    remover->has_more = result == 0;
    return result;
}

static int change_all_to_past(struct transaction *t, void *context)
{
    struct removal_step *step = context;
    int result = 0;
    step->applied = step->plan;
    transaction_change_inode(t, step->inode);
    for (unsigned i = 0; i < step->plan.count && result == 0; i++)
        result = move_to_past(t, step->inode, &step->plan.runs[i]);
    return result;
}

// Nor does a guest wait for a group whose lock is late.
static int defer_step(struct removal_step *step)
{
    struct inode *inode = step->inode;
    struct transaction t;
    transaction_init_for_guest(&t, inode, inode->number);
    allocator_set_purpose(&t.space, ALLOCATOR_FOR_DISCARDING);
    t.is_owed = true;
    transaction_add_credits(&t, 1);
    transaction_add_cost(&t, extent_map_remove_cost(inode, step->plan.count));
    transaction_add_cost(&t, extent_map_change_cost(inode, 2 * step->plan.count));
    return transaction_run(&t, change_all_to_past, step);
}

// The groups are waited for only if the volume has no node with which the step could be deferred.
static int run_discard(struct remover *remover, const struct transaction *planned,
                       int (*change)(struct transaction *t, void *context),
                       struct removal_step *step)
{
    struct allocator_patience patience = {.level = remover->has_met_late ? 0 : LOCK_PATIENCE_BRIEF};
    struct transaction t = *planned;
    allocator_set_impatient(&t.space, SABOTAGE(late_discard_waits) ? NULL : &patience);
    int result = transaction_run(&t, change, step);
    if (result != -EINPROGRESS)
        return result;
    remover->has_met_late = true;
    result = defer_step(step);
    t = *planned;
    return result == -ENOSPC ? transaction_run(&t, change, step) : result;
}

static int remove_some(struct remover *remover, bool spares_margin)
{
    struct transaction t;
    struct inode *inode = remover->inode;
    struct removal_step step = {.inode = inode};
    transaction_init(&t, inode->volume, inode->number);
    t.is_unseen = remover->is_discard;
    int result = plan_removal(&t, inode, remover->first, remover->end - remover->first,
                              remover->step_max, &step.plan, &remover->is_counted);
    remover->has_more = false;
    if (result != 0 || step.plan.count == 0)
        return result;
    remover->last = step.plan.runs[0];
    if (!remover->is_counted && !remover->is_discard)
        return make_counted(remover);
    if (!remover->is_counted)
        transaction_add_cost(&t, extent_map_change_cost(inode, 2 * step.plan.count));
    if (spares_margin && has_shared(&step.plan)) {
        allocator_set_purpose(&t.space, ALLOCATOR_FOR_DISCARDING);
        t.is_owed = true;
    }
    transaction_add_credits(&t, 1);
    auto change = remover->is_counted ? run_removal_change : change_removal_in_debt;
    result = remover->is_discard ? run_discard(remover, &t, change, &step)
                                 : transaction_run(&t, change, &step);
    if (result != 0)
        return result;
    remover->has_more = step.applied.has_more;
    // Hidden extents stay, and each step would pass over all of them again.
    remover->end = step.applied.runs[step.applied.count - 1].file_block;
    return 0;
}

// The flag of an extent outlives its other owners.
static int discard_if_it_frees(struct remover *remover)
{
    const struct extent *run = &remover->last;
    uint64_t shared;
    int result = allocator_count_shared(remover->inode->volume, run->volume_block, run->block_count,
                                        &shared);
    if (result != 0)
        return result;
    return shared < run->block_count ? remove_some(remover, false) : -ENOSPC;
}

static int change_to_past(struct transaction *t, void *context)
{
    const struct remover *remover = context;
    transaction_change_inode(t, remover->inode);
    return move_to_past(t, remover->inode, &remover->last);
}

// Its group cannot lower the count yet, for lack of a node. As past blocks the run can wait for
// that, while the file is rid of it.
static int put_aside(struct remover *remover)
{
    struct inode *inode = remover->inode;
    struct transaction t;
    transaction_init(&t, inode->volume, inode->number);
    allocator_set_purpose(&t.space,
                          remover->is_discard ? ALLOCATOR_FOR_DISCARDING : ALLOCATOR_FOR_FREEING);
    t.is_owed = true;
    transaction_add_cost(&t, extent_map_remove_cost(inode, 1));
    transaction_add_cost(&t, extent_map_insert_cost(inode));
    int result = transaction_run(&t, change_to_past, remover);
    remover->has_more = result == 0;
    return result;
}

// As much as the journal and the volume have room for, which `step_max` remembers.
static int remove_what_fits(struct remover *remover)
{
    int result = remove_some(remover, remover->is_discard);
    while ((result == -ERROR_JOURNAL_FULL || result == -ENOSPC) && remover->step_max > 1) {
        remover->step_max /= 2;
        result = remove_some(remover, remover->is_discard);
    }
    if (result == -ENOSPC &&
        (remover->last.is_frozen || (remover->is_discard && !remover->is_counted))) {
        result =
            map_debts_take_over(remover->inode, remover->last.file_block, true, &remover->has_more);
        result = result == 0 && !remover->has_more ? -ENOSPC : result;
    }
    if (result != -ENOSPC || !remover->last.is_shared)
        return result;
    if (remover->is_discard && remover->is_counted)
        result = discard_if_it_frees(remover);
    bool is_in_use =
        inode_link_count(remover->inode) > 0 && remover->last.file_block < EXTENT_FILE_BLOCKS;
    return result == -ENOSPC && is_in_use ? put_aside(remover) : result;
}

// -ENOSPC if it has passed over an extent.
static int remove_in_one_pass(struct remover remover, bool *has_removed)
{
    int refusal = 0;
    *has_removed = false;
    do {
        int result = remove_what_fits(&remover);
        if (result == -ENOSPC) {
            refusal = result;
            remover.end = remover.last.file_block;
            remover.has_more = remover.end > remover.first;
        } else if (result != 0) {
            return result;
        }
        *has_removed |= result == 0 && remover.last.block_count > 0;
        remover.last.block_count = 0;
        if (remover.inode->slice == NULL || !remover.has_more)
            coroutine_pause(remover.inode->volume->scheduler);
        else if (work_slice_pause(remover.inode, *has_removed) != 0)
            return -ERESTART;
    } while (remover.has_more);
    return refusal;
}

static int remove_all(struct inode *inode, uint64_t file_block, uint64_t block_count,
                      bool is_discard)
{
    struct remover remover = {inode, file_block, file_block + block_count, is_discard,
                              .step_max = EXTENT_MAP_STEP_MAX};
    bool has_removed = true;
    int result = -ENOSPC;
    while (result == -ENOSPC && has_removed)
        result = remove_in_one_pass(remover, &has_removed);
    past_blocks_record_noted(inode);
    return result;
}

int file_blocks_remove(struct inode *inode, uint64_t file_block, uint64_t block_count)
{
    return remove_all(inode, file_block, block_count, false);
}

int file_blocks_discard(struct inode *inode, uint64_t file_block, uint64_t block_count)
{
    return remove_all(inode, file_block, block_count, true);
}

int file_blocks_remove_aside(struct inode *inode)
{
    uint64_t behind;
    int result = extent_map_end(inode, FORMAT_FILE_SPARE_BLOCK, FORMAT_FILE_BLOCKS_END, &behind);
    if (result == 0 && behind > FORMAT_FILE_SPARE_BLOCK)
        result =
            file_blocks_remove(inode, FORMAT_FILE_SPARE_BLOCK, behind - FORMAT_FILE_SPARE_BLOCK);
    return result != 0 ? result : map_debts_pay_all(inode);
}
