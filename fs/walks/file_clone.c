// SPDX-License-Identifier: Apache-2.0
#include "fs/walks/file_clone.h"

#include <errno.h>
#include <sys/param.h>

#include "base/block/block_device.h"
#include "base/error.h"
#include "base/runtime/coroutine.h"
#include "base/sabotage.h"
#include "fs/maps/work_slice.h"
#include "fs/structures/extent_map.h"
#include "fs/structures/transaction.h"
#include "fs/volume/volume.h"
#include "journal/journal.h"

enum { RUNS_MAX = 64 }; // of one transaction

struct clone_step {
    const struct file_clone *clone;
    struct transaction *transaction;
    uint64_t end; // of the range in `from`
    struct extent runs[RUNS_MAX];
    unsigned count, count_max;
    uint64_t done; // the block of `from` behind the last one that was given
};

// --- the plan ------------------------------------------------------------------------------------

static bool plan_run(void *context, const struct extent *extent)
{
    struct clone_step *step = context;
    struct extent run = *extent;
    if (run.file_block >= step->end || step->count == step->count_max)
        return false;
    if (run.state != EXTENT_WRITTEN_RUN || extent_end(&run) <= step->done)
        return true;
    if (run.file_block < step->done) {
        run.volume_block += step->done - run.file_block;
        run.block_count -= step->done - run.file_block;
        run.file_block = step->done;
    }
    if (extent_end(&run) > step->end)
        run.block_count = step->end - run.file_block;
    if (!allocator_want_free(&step->transaction->space, run.volume_block))
        return false; // so many groups are not locked together
    step->runs[step->count++] = run;
    return true;
}

// --- the transaction -----------------------------------------------------------------------------

// `*done` blocks of the run have an owner more.
static int share_run(struct transaction *t, const struct file_clone *clone,
                     const struct extent *run, uint64_t *done)
{
    struct extent given = *run, hole;
    given.file_block = clone->to_block + (run->file_block - clone->from_block);
    *done = run->block_count;
    int result = 0;
    if (inode_has_map_tree(clone->to) &&
        (result = extent_map_lookup(clone->to, given.file_block, &hole)) == 0)
        *done = MIN(*done, hole.block_count);
    if (result == 0 && !SABOTAGE(clone_count_apart))
        result = allocator_share(&t->space, t->handle, run->volume_block, *done, done);
    if (result == 0 && !run->is_shared)
        result = extent_map_set_shared(clone->from, t->handle, run->file_block, *done, true);
    given.block_count = *done;
    given.is_shared = true;
    return result != 0 ? result : extent_map_insert(clone->to, t->handle, &given);
}

// For the simulator to find.
static int count_runs(struct transaction *t, void *context)
{
    const struct clone_step *step = context;
    int result = 0;
    for (unsigned i = 0; i < step->count && result == 0; i++) {
        uint64_t done;
        result = allocator_share(&t->space, t->handle, step->runs[i].volume_block,
                                 step->runs[i].block_count, &done);
    }
    return result;
}

static void grow(const struct clone_step *step)
{
    const struct file_clone *clone = step->clone;
    uint64_t end = (clone->to_block + (step->done - clone->from_block)) * BLOCK_BYTES;
    if (end > clone->size)
        end = clone->size;
    if (end > inode_size(clone->to))
        inode_set_size(clone->to, end);
}

static int share_runs(struct transaction *t, void *context)
{
    struct clone_step *step = context;
    const struct file_clone *clone = step->clone;
    transaction_change_inode(t, clone->from);
    transaction_change_inode(t, clone->to);
    for (unsigned i = 0; i < step->count; i++) {
        const struct extent *run = &step->runs[i];
        uint64_t done;
        int result = share_run(t, clone, run, &done);
        if (result != 0)
            return result;
        step->done = run->file_block + done;
        if (done < run->block_count)
            break;
    }
    grow(step);
    // What was written in place before this moment is there if the clone is.
    if (!SABOTAGE(clone_skip_data_flush))
        journal_transaction_needs_data_flush(t->handle);
    return 0;
}

// Up to `count_max` runs from `*at` on, which moves behind them.
static int run_step(const struct file_clone *clone, uint64_t *at, unsigned count_max)
{
    struct transaction t;
    struct clone_step step = {
        .clone = clone,
        .transaction = &t,
        .end = clone->from_block + clone->block_count,
        .count_max = count_max,
        .done = *at,
    };
    transaction_init(&t, clone->to->volume, clone->to->number);
    int result = extent_map_iterate(clone->from, *at, plan_run, &step);
    if (result != 0 || step.count == 0) {
        *at = step.end;
        return result;
    }
    transaction_add_credits(&t, 2);
    transaction_add_cost(&t, extent_map_change_cost(clone->from, 3 * step.count));
    transaction_add_cost(&t, extent_map_change_cost(clone->to, 2 * step.count));
    transaction_add_space_changes(&t, step.count);
    allocator_want_sharing(&t.space, step.count);
    t.is_owed = clone->is_allowed;
    result = transaction_run(&t, share_runs, &step);
    if (result == 0 && SABOTAGE(clone_count_apart)) {
        journal_sync(t.volume->journal);
        transaction_run(&t, count_runs, &step);
    }
    if (result == 0)
        *at = step.done;
    return result;
}

static int pause_copy(const struct file_clone *clone)
{
    struct volume *volume = clone->to->volume;
    if (clone->slice == NULL) {
        coroutine_pause(volume->scheduler);
        return 0;
    }
    coroutine_enter_background(volume->scheduler); // a guest gets the locks at once
    return work_slice_step(clone->slice, volume, true);
}

int file_clone_blocks(struct file_clone *clone)
{
    unsigned count_max = RUNS_MAX;
    uint64_t at = clone->from_block, end = at + clone->block_count;
    int result = 0;
    while (result == 0 && at < end) {
        result = run_step(clone, &at, count_max);
        // Too much for the journal, or for the last blocks of the volume.
        while ((result == -ERROR_JOURNAL_FULL || result == -ENOSPC) && count_max > 1) {
            count_max /= 2;
            result = run_step(clone, &at, count_max);
        }
        if (result == 0 && at < end)
            result = pause_copy(clone);
    }
    if (result == -ERESTART)
        clone->block_count = at - clone->from_block;
    return result;
}
