// SPDX-License-Identifier: Apache-2.0
#include "fs/maps/run_removal.h"

#include <errno.h>

#include "base/error.h"

void run_removal_add_cost(struct transaction *t, const struct extent_removal *removal)
{
    uint32_t shared_count = 0;
    for (unsigned i = 0; i < removal->count; i++)
        shared_count += removal->runs[i].is_shared;
    allocator_want_sharing(&t->space, shared_count);
    transaction_add_space_changes(t, removal->count - shared_count +
                                         shared_count * ALLOCATOR_GIVE_UP_CHANGES);
}

// Gives a run back to its group; of a shared one `*done` blocks from its end.
static int give_back(struct transaction *t, const struct extent *run, uint64_t *done)
{
    if (run->is_shared)
        return allocator_give_up(&t->space, t->handle, run->volume_block, run->block_count, done);
    *done = run->block_count;
    return allocator_free(&t->space, t->handle, run->volume_block, run->block_count);
}

int run_removal_apply(struct transaction *t, struct inode *inode, struct extent_removal *removal)
{
    for (unsigned i = 0; i < removal->count; i++) {
        struct extent *run = &removal->runs[i];
        uint64_t done;
        int result = give_back(t, run, &done);
        if (result != 0)
            return result;
        if (done == run->block_count)
            continue;
        run->file_block += run->block_count - done;
        run->volume_block += run->block_count - done;
        run->block_count = done;
        removal->count = i + 1;
        removal->has_more = true;
    }
    return removal->count == 0 ? 0 : extent_map_remove(inode, t->handle, removal);
}

int run_removal_change(struct transaction *t, void *context)
{
    struct removal_step *step = context;
    step->applied = step->plan;
    transaction_change_inode(t, step->inode);
    return run_removal_apply(t, step->inode, &step->applied);
}

static int remove_runs(struct removal_step *step)
{
    struct inode *inode = step->inode;
    bool is_in_map =
        inode_has_map_tree(inode) && step->plan.runs[0].file_block < EXTENT_FILE_BLOCKS;
    struct transaction t;
    transaction_init(&t, inode->volume, inode->number);
    allocator_allow_margin(&t.space);
    allocator_set_impatient(&t.space, inode->patience);
    allocator_want_free(&t.space, step->plan.runs[0].volume_block);
    // One of them may lose its front, which is two changes.
    transaction_add_cost(
        &t, tree_change_cost(is_in_map ? &inode->map : &inode->tree, step->plan.count + 1));
    run_removal_add_cost(&t, &step->plan);
    return transaction_run(&t, run_removal_change, step);
}

int run_removal_of_scattered(struct inode *inode, struct extent_removal *removal)
{
    struct removal_step step = {.inode = inode, .plan = *removal};
    int result;
    step.plan.has_more = false;
    while (((result = remove_runs(&step)) == -ERROR_JOURNAL_FULL || result == -ENOSPC) &&
           step.plan.count > 1)
        step.plan.count /= 2;
    if (result == 0)
        *removal = step.applied;
    return result;
}
