// SPDX-License-Identifier: Apache-2.0
// A file gets longer pieces while it is in use: one window of it (fs/walks/file_defragment.h). Its
// lock goes after each MiB, so that whoever waits for it gets his turn.
#include <errno.h>

#include "base/cleanup.h"
#include "base/memory.h"
#include "fs/files/file_map.h"
#include "fs/files/file_size.h"
#include "fs/files/inode_table.h"
#include "fs/files/intent_flag.h"
#include "fs/files/open_inode.h"
#include "fs/files/past_blocks.h"
#include "fs/operations/defragment.h"
#include "fs/operations/operation_private.h"
#include "fs/structures/extent_map.h"
#include "fs/volume/volume.h"
#include "fs/walks/file_defragment.h"
#include "fs/walks/file_survey.h"

enum {
    LONG_BLOCKS = 4096,                  // 16 MiB: runs of that length stay where they are
    WINDOW_BLOCKS_MAX = 4 * LONG_BLOCKS, // moved to one new run
    DEBT_SLICES = 64,                    // between two looks at whether the work is cancelled
};

static int check_file(struct inode *inode, const struct open_inode *open)
{
    if (!inode_is_regular(inode))
        return -EINVAL;
    if (intent_flag_is_foreign(open, inode))
        return -ETXTBSY;
    return open_inode_is_shut_out(open, inode) ? -EBUSY : file_size_settle(inode);
}

int operation_step_file(struct volume *volume, uint64_t number, operation_step *run, void *context)
{
    struct inode inode;
    LOCK_SET(set);
    int result = live_inode_acquire(&inode, &set, volume, number, LOCK_EXCLUSIVE);
    if (result != 0)
        return result;
    struct open_inode *open = open_inode_find(volume, number);
    result = check_file(&inode, open);
    if (result == 0)
        result = run(&inode, open, context);
    live_inode_release(&inode, &set);
    return result;
}

static int pace(struct volume *volume, const struct defragment *job, uint64_t bytes)
{
    transaction_pause(volume);
    return job->pace == NULL || job->pace(job->context, bytes) ? 0 : -ECANCELED;
}

// --- the plan ------------------------------------------------------------------------------------

// Extents that follow each other in the file. Those that do so on the volume, too, are one run.
struct plan {
    struct defragment *job;
    struct defragment_window window;
    uint64_t volume_end; // of the last extent seen
    uint64_t run_count, extent_count;
    bool is_complete;
    struct file_survey survey;
};

static void begin_window(struct plan *plan, uint64_t file_block)
{
    plan->window = (struct defragment_window){.at = file_block,
                                              .end = file_block,
                                              .goal = plan->volume_end,
                                              .moves_shared = plan->job->moves_shared};
    plan->run_count = plan->extent_count = 0;
}

static void add_extent(struct plan *plan, const struct extent *extent)
{
    plan->run_count += plan->run_count == 0 || extent->volume_block != plan->volume_end;
    plan->extent_count++;
    plan->volume_end = extent->volume_block + extent->block_count;
    plan->window.end = extent_end(extent);
    plan->window.moves_shared |= extent->is_shared;
    if (plan->run_count <= 2)
        plan->window.least_end = plan->window.end;
}

// At a hole, or when it is long enough and what follows is no part of its last run.
static bool ends_before(const struct plan *plan, const struct extent *next)
{
    uint64_t count = plan->window.end - plan->window.at;
    if (next->file_block != plan->window.end)
        return true;
    bool goes_on = next->volume_block == plan->volume_end;
    return goes_on ? count >= WINDOW_BLOCKS_MAX && plan->run_count > 1 : count >= LONG_BLOCKS;
}

static void note_left(struct defragment_left *left, uint64_t extent_count, uint64_t block_count)
{
    left->extent_count += extent_count;
    left->bytes += block_count * BLOCK_BYTES;
}

static int plan_extent(struct plan *plan, struct extent next)
{
    bool is_shared = false;
    if (next.file_block < plan->window.end) {
        uint64_t seen = plan->window.end - next.file_block;
        next.file_block += seen;
        next.volume_block += seen;
        next.block_count -= seen;
    }
    bool is_long = next.block_count >= LONG_BLOCKS;
    if (!is_long && !plan->job->moves_shared) {
        int result = file_survey_is_shared(&plan->survey, &next, &is_shared);
        if (result != 0)
            return result;
    }
    bool stays = is_long || is_shared, ends = stays || ends_before(plan, &next);
    plan->is_complete = ends && plan->run_count > 1;
    if (plan->is_complete)
        return 0;
    if (ends)
        begin_window(plan, next.file_block);
    add_extent(plan, &next);
    if (stays)
        begin_window(plan, extent_end(&next));
    if (is_shared)
        note_left(&plan->job->report.shared, 1, next.block_count);
    return 0;
}

static int take_survey(struct inode *inode, struct open_inode *open, void *context)
{
    struct plan *plan = context;
    int result = plan->window.end == 0 ? open_inode_flush(open, inode) : 0;
    if (result == 0 && plan->volume_end == 0)
        result = file_map_goal(inode, plan->window.at, &plan->window.goal);
    return result != 0 ? result : file_survey_take(inode, plan->window.end, &plan->survey);
}

static int plan_some(struct volume *volume, uint64_t inode, struct plan *plan)
{
    const struct file_survey *survey = &plan->survey;
    int result = operation_step_file(volume, inode, take_survey, plan);
    if (result == 0 && survey->has_debts && !plan->job->moves_shared)
        return past_blocks_return_unlocked(volume, inode, DEBT_SLICES);
    plan->is_complete = survey->count == 0;
    for (unsigned i = 0; result == 0 && i < survey->count && !plan->is_complete; i++)
        result = plan_extent(plan, survey->extents[i]);
    return result;
}

// --- the window ----------------------------------------------------------------------------------

static int begin(struct inode *inode, struct open_inode *open, void *window)
{
    return file_defragment_begin(inode, open, window);
}

static int move(struct inode *inode, struct open_inode *open, void *window)
{
    return file_defragment_move(inode, open, window);
}

static int end(struct inode *inode, struct open_inode *open, void *window)
{
    (void)open, (void)window;
    return file_defragment_end(inode);
}

static int move_window(struct volume *volume, uint64_t inode, struct plan *plan)
{
    struct defragment_window *window = &plan->window;
    int result = operation_step_file(volume, inode, begin, window);
    if (result == -ENOSPC) {
        note_left(&plan->job->report.no_space, plan->extent_count, window->end - window->at);
        window->at = window->end;
        return 0;
    }
    while (result == 0 && window->at < window->end) {
        window->copied_blocks = 0;
        result = operation_step_file(volume, inode, move, window);
        plan->job->report.moved_bytes += window->copied_blocks * BLOCK_BYTES;
        if (result == 0)
            result = pace(volume, plan->job, window->copied_blocks * BLOCK_BYTES);
    }
    int end_result = operation_step_file(volume, inode, end, window);
    // Enough for the old blocks of this window. A guest may add others for ever.
    if (end_result == 0)
        end_result = past_blocks_return_unlocked(volume, inode, DEBT_SLICES + plan->extent_count);
    return result != 0 ? result : end_result;
}

int operation_defragment(struct volume *volume, uint64_t inode, struct defragment *job,
                         uint64_t *offset)
{
    CLEANUP_FREE struct plan *plan = memory_new(sizeof(*plan));
    int result = transaction_check_writable(volume);
    plan->job = job;
    begin_window(plan, *offset / BLOCK_BYTES);
    while (result == 0 && !plan->is_complete) {
        result = plan_some(volume, inode, plan);
        *offset = plan->window.at * BLOCK_BYTES;
        if (result == 0)
            result = pace(volume, job, 0);
    }
    if (result == 0 && plan->run_count < 2) {
        past_blocks_start(volume, inode); // what a crash has left
        *offset = OPERATION_FILE_END;
        return 0;
    }
    if (result == 0)
        result = file_defragment_prepare(volume, inode, &plan->window);
    if (result == 0)
        result = move_window(volume, inode, plan);
    *offset = plan->window.at * BLOCK_BYTES;
    return result;
}
