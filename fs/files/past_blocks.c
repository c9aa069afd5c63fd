// SPDX-License-Identifier: Apache-2.0
#include "fs/files/past_blocks.h"

#include <errno.h>
#include <stdlib.h>
#include <sys/param.h>

#include "base/check.h"
#include "base/hash_limit.h"
#include "base/memory.h"
#include "base/sabotage.h"
#include "fs/allocator/allocator_usage.h"
#include "fs/files/inode_table.h"
#include "fs/files/live_inode.h"
#include "fs/files/open_inode.h"
#include "fs/locks/cluster_lock.h"
#include "fs/locks/freeze.h"
#include "fs/locks/lock_set.h"
#include "fs/locks/lock_types.h"
#include "fs/maps/debt_batch.h"
#include "fs/maps/extent_sweep.h"
#include "fs/structures/map_tree.h"
#include "fs/structures/transaction.h"
#include "fs/volume/volume.h"

enum {
    WORKERS_MAX = 4,
    LOCKED_STEPS_MAX = 64, // of past_blocks_return
    MISSES_MAX = 8,        // then a step waits for its groups under the inode's lock
};

// Guests may be waiting for the next worker.
static const uint64_t stop_patience_ns = 10000000000;

struct job {
    uint64_t number;
    // A batch of each in turn.
    struct debt_batch debts;
    struct extent_sweep sweep;
    bool is_sweeping;
    bool has_paid, lacks_space; // the last batch of debts
    bool has_begun;
    unsigned miss_count; // steps in a row for which a group's lock was not here
    UT_hash_handle by_number;
    TAILQ_ENTRY(job) link;
};

struct past_blocks {
    struct volume *volume;
    struct job *jobs;
    TAILQ_HEAD(, job) queue; // those that no worker has; they take turns
    unsigned worker_count;
    bool is_stopping;
    uint64_t stop_ns; // boot clock: when the work ends then
    struct wait_queue ended;
};

// --- one step ------------------------------------------------------------------------------------

// The end of the past blocks that wait for no debt.
static int find_due_end(struct inode *inode, uint64_t *end)
{
    struct format_debt debt = {.past_block = FORMAT_FILE_BLOCKS_END};
    int result = map_tree_oldest_debt(inode, &debt);
    if (result != 0 && result != -ENOENT)
        return result;
    result = extent_map_end(inode, FORMAT_FILE_PAST_BLOCK, debt.past_block, end);
    *end = MIN(*end, debt.past_block);
    return result;
}

// I/O threads that were under way when their map was replaced may still be reading past blocks
// (rule 3). One wait serves all that there are so far; `*end` is lowered to these.
static int wait_for_readers(struct open_inode *open, struct inode *inode, uint64_t *end)
{
    int result = 0;
    if (open == NULL || SABOTAGE(past_return_beside_reads))
        return 0;
    if (open->unread_past_end <= FORMAT_FILE_PAST_BLOCK) {
        open_inode_await_lanes(open);
        result = extent_map_end(inode, FORMAT_FILE_PAST_BLOCK, FORMAT_FILE_BLOCKS_END,
                                &open->unread_past_end);
    }
    *end = MIN(*end, open->unread_past_end);
    return result;
}

// New past blocks take the places of those that have gone from the end.
static void note_returned(struct open_inode *open, struct inode *inode)
{
    uint64_t end;
    if (open == NULL || open->unread_past_end <= FORMAT_FILE_PAST_BLOCK)
        return;
    int result = extent_map_end(inode, FORMAT_FILE_PAST_BLOCK, open->unread_past_end, &end);
    open->unread_past_end = result == 0 ? MIN(end, open->unread_past_end) : 0;
}

static int sweep_some(struct job *job, struct open_inode *open, struct inode *inode)
{
    uint64_t end;
    int result = find_due_end(inode, &end);
    if (result != 0 || end == FORMAT_FILE_PAST_BLOCK)
        return result != 0 ? result : -ENOENT;
    result = wait_for_readers(open, inode, &end);
    if (result == 0)
        result = extent_sweep_step(&job->sweep, inode, FORMAT_FILE_PAST_BLOCK, end);
    note_returned(open, inode);
    return result;
}

static void job_end(struct job *job)
{
    debt_batch_end(&job->debts);
    extent_sweep_end(&job->sweep);
}

// Either batch may free the node that the other lacks, so the work ends when neither gets on.
static int step_in_turn(struct job *job, struct open_inode *open, struct inode *inode)
{
    int result;
    if (!job->is_sweeping) {
        result = debt_batch_step(&job->debts, inode);
        if (result != -ENOENT && result != -ENOSPC)
            return result;
        job->has_paid = job->debts.next > 0;
        job->lacks_space = result == -ENOSPC;
        job->is_sweeping = true;
    }
    result = sweep_some(job, open, inode);
    if (result != -ENOENT)
        return result;
    const struct extent_sweep *sweep = &job->sweep;
    if (job->has_paid || sweep->has_removed || (sweep->count > 0 && !sweep->lacks_space))
        result = 0;
    else if (job->lacks_space || sweep->lacks_space)
        result = -ENOSPC;
    job_end(job);
    job->is_sweeping = false;
    return result;
}

// -ENOENT: nothing is left.
static int step(struct job *job, struct open_inode *open, struct inode *inode)
{
    inode->is_tidying = job->has_begun = true;
    int result = step_in_turn(job, open, inode);
    inode->is_tidying = false;
    bool has_more = result == 0 || result == -EINPROGRESS;
    if (open != NULL && (!has_more || open_inode_is_shut_out(open, inode)))
        open->has_past = false;
    return result;
}

int past_blocks_return(struct open_inode *open, struct inode *inode)
{
    struct job job = {.number = inode->number};
    int result = 0;
    for (unsigned i = 0; i < LOCKED_STEPS_MAX && (result = step(&job, open, inode)) == 0; i++)
        coroutine_pause(inode->volume->scheduler);
    job_end(&job);
    if (result == 0)
        past_blocks_start(inode->volume, inode->number);
    return result == -ENOENT ? 0 : result;
}

int past_blocks_or_spare_exist(struct inode *inode)
{
    TREE_CURSOR(cursor, &inode->tree);
    int result = tree_cursor_seek(&cursor, map_tree_key(FORMAT_FILE_SPARE_BLOCK), TREE_CEILING);
    return result == 0 ? inode_is_regular(inode) : result == -ENOENT ? 0 : result;
}

// --- one slice -----------------------------------------------------------------------------------

// An error is left for the step to meet.
static void fetch_counts(struct volume *volume, const struct job *job, uint64_t awaited_block)
{
    struct counted_blocks blocks;
    uint64_t shared;
    if (job->is_sweeping)
        extent_sweep_look_ahead(&job->sweep, &volume->geometry, &blocks);
    else
        debt_batch_look_ahead(&job->debts, &volume->geometry, &blocks);
    if (awaited_block != 0) // the step does with less, down to its first block
        blocks = (struct counted_blocks){
            {blocks.count > 0 ? blocks.all[0] : awaited_block, awaited_block}, 2};
    if (blocks.count == 0 || freeze_enter(volume->freeze) != 0)
        return;
    for (unsigned i = 0; i < blocks.count; i++)
        allocator_count_shared(volume, blocks.all[i], 1, &shared);
    freeze_leave(volume->freeze);
}

// -ENOENT: nothing is left.
static int run_slice(struct volume *volume, struct job *job)
{
    struct inode inode;
    uint64_t awaited_block = 0;
    LOCK_SET(set);
    int result = live_inode_acquire(&inode, &set, volume, job->number, LOCK_EXCLUSIVE);
    if (result != 0)
        return result;
    inode.awaited_block = job->miss_count < MISSES_MAX ? &awaited_block : NULL;
    result = step(job, open_inode_find(volume, job->number), &inode);
    live_inode_release(&inode, &set);
    bool has_missed = result == -EINPROGRESS;
    job->miss_count = has_missed ? job->miss_count + 1 : 0;
    if (result != 0 && !has_missed)
        return result;
    transaction_pause(volume);
    fetch_counts(volume, job, has_missed ? awaited_block : 0);
    return 0;
}

int past_blocks_return_unlocked(struct volume *volume, uint64_t number, uint64_t slices_max)
{
    struct job job = {.number = number};
    int result = transaction_check_writable(volume);
    for (uint64_t i = 0; result == 0 && i < slices_max; i++)
        result = run_slice(volume, &job);
    job_end(&job);
    return result == -ENOENT ? 0 : result;
}

// --- the workers ---------------------------------------------------------------------------------

// Work that has begun is not given up because another node has looked at the file. And the node
// that has made debts fetches the lock for them, as long as it has the file open.
static bool may_continue(const struct past_blocks *past, const struct job *job)
{
    struct cluster_lock *lock = cluster_lock_get(past->volume->locks, lock_name_inode(job->number));
    bool is_here = cluster_lock_is_cached(lock, job->has_begun ? LOCK_SHARED : LOCK_EXCLUSIVE);
    cluster_lock_put(lock);
    const struct open_inode *open = open_inode_find(past->volume, job->number);
    bool is_over =
        past->is_stopping && environment_boot_ns(past->volume->environment) >= past->stop_ns;
    return (is_here || (open != NULL && open->has_past && open->handles > 0)) && !is_over &&
           transaction_check_writable(past->volume) == 0;
}

static void work(void *argument)
{
    struct past_blocks *past = argument;
    struct job *job;
    coroutine_enter_background(past->volume->scheduler);
    for (size_t i = 0; (job = TAILQ_FIRST(&past->queue)) != NULL; i++) {
        TAILQ_REMOVE(&past->queue, job, link);
        if (may_continue(past, job) && run_slice(past->volume, job) == 0) {
            TAILQ_INSERT_TAIL(&past->queue, job, link);
            continue;
        }
        HASH_DELETE(by_number, past->jobs, job);
        job_end(job);
        free(job);
        coroutine_pause_in_loop(past->volume->scheduler, i);
    }
    past->worker_count--;
    wait_queue_wake_all(past->volume->scheduler, &past->ended);
}

void past_blocks_start(struct volume *volume, uint64_t number)
{
    struct past_blocks *past = inode_table_past_blocks(volume);
    struct job *job;
    HASH_FIND(by_number, past->jobs, &number, sizeof(number), job);
    if (job != NULL || past->is_stopping)
        return;
    job = memory_new(sizeof(*job));
    job->number = number;
    HASH_ADD(by_number, past->jobs, number, sizeof(number), job);
    TAILQ_INSERT_TAIL(&past->queue, job, link);
    if (past->worker_count == WORKERS_MAX)
        return;
    past->worker_count++;
    coroutine_start(volume->scheduler, "return past blocks", work, past);
}

void past_blocks_note(struct volume *volume, uint64_t number)
{
    struct open_inode *open = open_inode_find(volume, number);
    if (open == NULL) {
        past_blocks_start(volume, number);
        return;
    }
    open->has_past = true;
    open_inode_note_aside(open);
}

struct past_blocks *past_blocks_new(struct volume *volume)
{
    struct past_blocks *past = memory_new(sizeof(*past));
    past->volume = volume;
    TAILQ_INIT(&past->queue);
    wait_queue_init(&past->ended);
    return past;
}

void past_blocks_stop(struct past_blocks *past)
{
    past->is_stopping = true;
    past->stop_ns = environment_boot_ns(past->volume->environment) + stop_patience_ns;
    while (past->worker_count > 0)
        wait_queue_wait(past->volume->scheduler, &past->ended);
}

void past_blocks_free(struct past_blocks *past)
{
    CHECK(past->worker_count == 0 && past->jobs == NULL);
    free(past);
}
