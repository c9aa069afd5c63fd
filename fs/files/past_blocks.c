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
#include "fs/files/file_size.h"
#include "fs/files/inode_free.h"
#include "fs/files/inode_table.h"
#include "fs/files/live_inode.h"
#include "fs/files/open_inode.h"
#include "fs/files/reaper.h"
#include "fs/locks/cluster_lock.h"
#include "fs/locks/freeze.h"
#include "fs/locks/lock_set.h"
#include "fs/locks/lock_types.h"
#include "fs/maps/debt_batch.h"
#include "fs/maps/extent_sweep.h"
#include "fs/maps/work_slice.h"
#include "fs/structures/map_tree.h"
#include "fs/structures/orphan_mark.h"
#include "fs/structures/transaction.h"
#include "fs/volume/volume.h"

enum {
    WORKERS_MAX = 4,
    LOCKED_STEPS_MAX = 64, // of past_blocks_return
    MISSES_MAX = 8,        // then a step waits for its groups under the inode's lock, briefly
    // A node that writes the file has taken it to its own list by then.
    REST_TICKS = 3,
    REST_DOUBLINGS_MAX = 8, // after errors other than a lack of space
};

static const uint64_t tick_ns = 5000000000;

struct job {
    uint64_t number;
    // A batch of each in turn.
    struct debt_batch debts;
    struct extent_sweep sweep;
    bool is_sweeping;
    bool has_paid, lacks_space; // the last batch of debts
    bool has_begun;
    uint64_t generation; // of the file if it has been on our list; else 0
    bool is_managed;     // by the workers, which keep the mark up to date
    bool is_owed;        // this node has made work that it could not record
    bool is_resumed;     // the next slice fetches the file's lock, if the list still has the file
    bool has_lists;      // their locks were fetched, so the next slice may wait for them
    bool has_looked;     // whether the mark is on our list
    unsigned rest_ticks; // 0: it does not rest
    unsigned error_count;
    unsigned miss_count; // steps in a row for which a group's lock was not here
    UT_hash_handle by_number;
    TAILQ_ENTRY(job) link;
};

struct past_blocks {
    struct environment_timer timer; // first; armed while jobs rest
    struct volume *volume;
    struct job *jobs;
    TAILQ_HEAD(, job) queue; // those that no worker has; they take turns
    TAILQ_HEAD(, job) resting;
    unsigned worker_count;
    bool is_stopping;
    uint64_t slice_count;
    struct final_steps final; // of all files together
    struct wait_queue ended;
};

// --- jobs ----------------------------------------------------------------------------------------

static struct job *find_job(struct past_blocks *past, uint64_t number)
{
    struct job *job;
    HASH_FIND(by_number, past->jobs, &number, sizeof(number), job);
    return job;
}

static struct job *job_new(struct past_blocks *past, uint64_t number)
{
    struct job *job = memory_new(sizeof(*job));
    job->number = number;
    job->is_managed = true;
    HASH_ADD(by_number, past->jobs, number, sizeof(number), job);
    return job;
}

static void job_end(struct job *job)
{
    debt_batch_end(&job->debts);
    extent_sweep_end(&job->sweep);
    job->is_sweeping = false;
}

static void job_free(struct past_blocks *past, struct job *job)
{
    CHECK(past->jobs != NULL);
    HASH_DELETE(by_number, past->jobs, job);
    job_end(job);
    free(job);
}

static struct job *start(struct past_blocks *past, uint64_t number);

static void arm(struct past_blocks *past)
{
    struct environment *environment = past->volume->environment;
    environment_timer_arm(environment, &past->timer, environment_boot_ns(environment) + tick_ns);
}

static void rest(struct past_blocks *past, struct job *job)
{
    job_end(job);
    job->has_begun = job->has_looked = job->has_lists = false;
    job->rest_ticks = REST_TICKS << MIN(job->error_count, REST_DOUBLINGS_MAX);
    if (TAILQ_EMPTY(&past->resting))
        arm(past);
    TAILQ_INSERT_TAIL(&past->resting, job, link);
}

// --- the mark (rule 135) -------------------------------------------------------------------------

// 1, 0 or an error.
static int has_work(struct inode *inode)
{
    struct format_debt debt;
    uint64_t end;
    int result = map_tree_oldest_debt(inode, &debt);
    if (result != -ENOENT)
        return result == 0 ? 1 : result;
    result = extent_map_end(inode, FORMAT_FILE_PAST_BLOCK, FORMAT_FILE_BLOCKS_END, &end);
    return result != 0 ? result : end > FORMAT_FILE_PAST_BLOCK;
}

static bool may_mark(const struct inode *inode)
{
    return inode_link_count(inode) > 0 && orphan_mark_of(inode) == ORPHAN_MARK_NONE &&
           inode_size(inode) < FORMAT_TRUNCATE_NOTHING && !SABOTAGE(slice_work_unlisted);
}

// Whatever is on our list has a job. If this fails, the job tries again.
void past_blocks_record(struct inode *inode)
{
    struct volume *volume = inode->volume;
    struct past_blocks *past = inode_table_past_blocks(volume);
    if (!may_mark(inode) || has_work(inode) != 1)
        return;
    if (!orphan_mark_list_is_free(volume, volume->slot) || orphan_mark_add_past(inode) != 0) {
        struct job *job = start(past, inode->number);
        if (job != NULL) {
            job->is_owed = true;
            job->has_looked = false;
            job->generation = 0;
        }
        return;
    }
    struct job *job = find_job(past, inode->number);
    if (job == NULL && !past->is_stopping) {
        job = job_new(past, inode->number);
        rest(past, job);
    }
    if (job != NULL)
        job->generation = inode_generation(inode);
}

void past_blocks_record_noted(struct inode *inode)
{
    const struct open_inode *open = open_inode_find(inode->volume, inode->number);
    if (open != NULL && open->has_past)
        past_blocks_record(inode);
}

// The file is on a list as long as it has work, and on ours as long as we do that. 0; -ENOENT: no
// work is left; -EAGAIN: nothing was changed, because the lock of list `*slot` or of ours is in
// use; -EINPROGRESS: or because `inode->patience` has run out.
static int update_mark(struct job *job, struct inode *inode, uint32_t *slot)
{
    struct volume *volume = inode->volume;
    enum orphan_mark mark = orphan_mark_of(inode);
    int is_left = mark == ORPHAN_MARK_TRUNCATION ? 1 : has_work(inode);
    if (is_left < 0)
        return is_left;
    *slot = mark != ORPHAN_MARK_NONE ? inode_orphan_slot(inode) : volume->slot;
    bool has_failed = job->has_looked && job->generation == 0;
    bool adds = is_left && may_mark(inode) && !has_failed,
         removes = !is_left && mark != ORPHAN_MARK_NONE;
    // Once only, or two nodes that write the file would take it from each other in each slice.
    bool adopts = is_left && *slot != volume->slot && !job->has_looked;
    if ((adds || removes || adopts) && !job->has_lists &&
        !(orphan_mark_list_is_free(volume, *slot) &&
          (!adopts || orphan_mark_list_is_free(volume, volume->slot))))
        return -EAGAIN;
    inode->is_tidying = true;
    int result = adds      ? orphan_mark_add_past(inode)
                 : removes ? orphan_mark_remove(inode)
                 : adopts  ? inode_adopt_orphan(inode)
                           : 0;
    inode->is_tidying = false;
    if (result == -EINPROGRESS)
        return result;
    job->has_lists = false;
    job->has_looked = true;
    job->generation = orphan_mark_of(inode) != ORPHAN_MARK_NONE ? inode_generation(inode) : 0;
    // A list that is damaged or lacks a node does not keep the work from being done.
    return is_left ? 0 : result != 0 ? result : -ENOENT;
}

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
    struct volume *volume = inode->volume;
    struct job job = {.number = inode->number};
    int result = 0;
    for (unsigned i = 0; i < LOCKED_STEPS_MAX && (result = step(&job, open, inode)) == 0 &&
                         freeze_lets_write(volume->freeze);
         i++)
        coroutine_pause(volume->scheduler);
    job_end(&job);
    past_blocks_record(inode);
    if (result == 0 || orphan_mark_of(inode) != ORPHAN_MARK_NONE)
        past_blocks_start(volume, inode->number);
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
static void fetch_lock(struct volume *volume, struct lock_name name)
{
    LOCK_SET(set);
    lock_set_add(&set, name, LOCK_EXCLUSIVE);
    if (lock_set_acquire(&set, volume) == 0)
        lock_set_release(&set);
}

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

static bool has_had_turn(struct work_slice *slice)
{
    return slice->has_advanced && slice->step_count >= WORK_SLICE_STEPS;
}

// 0 also if something is left.
static int truncate_some(struct inode *inode, const struct lock_set *set)
{
    struct work_slice slice = {.locks = set, .must_end = has_had_turn};
    inode->slice = &slice;
    int result = file_size_settle(inode);
    inode->slice = NULL;
    return result == -ERESTART ? 0 : result;
}

// A step that finds nothing to do has not seen the debts that came since its batch began.
static int work_locked(struct job *job, struct inode *inode, const struct lock_set *set,
                       uint32_t *slot)
{
    struct open_inode *open = open_inode_find(inode->volume, job->number);
    int result = job->is_managed ? update_mark(job, inode, slot) : 0;
    if (result == -ENOENT && open != NULL)
        open->has_past = false;
    if (result != 0)
        return result;
    if (orphan_mark_of(inode) == ORPHAN_MARK_TRUNCATION) {
        inode->patience = NULL;
        job->has_begun = true;
        return truncate_some(inode, set);
    }
    result = step(job, open, inode);
    if (result != -ENOENT || !job->is_managed)
        return result;
    result = update_mark(job, inode, slot);
    return result == 0 ? -EBUSY : result;
}

// Each miss has ended with the lock's arrival, so the patience grows only with nodes that answer.
static unsigned patience_level(const struct job *job)
{
    return job->miss_count < MISSES_MAX ? 0 : LOCK_PATIENCE_BRIEF + (job->miss_count - MISSES_MAX);
}

// -ENOENT: nothing is left; -EBUSY: nothing that was there when the job began.
static int run_slice(struct volume *volume, struct job *job)
{
    struct inode inode;
    struct allocator_patience patience = {.level = patience_level(job)};
    uint32_t slot = volume->slot;
    LOCK_SET(set);
    int result = live_inode_acquire(&inode, &set, volume, job->number, LOCK_EXCLUSIVE);
    if (result != 0)
        return result;
    inode.patience = SABOTAGE(late_worker_waits) ? NULL : &patience;
    result = work_locked(job, &inode, &set, &slot);
    live_inode_release(&inode, &set);
    if (result == -EAGAIN) {
        fetch_lock(volume, lock_name_orphans(slot));
        fetch_lock(volume, lock_name_orphans(volume->slot));
        job->has_lists = true;
        return 0;
    }
    bool has_missed = result == -EINPROGRESS;
    job->miss_count = has_missed ? job->miss_count + 1 : 0;
    if (result != 0 && !has_missed)
        return result;
    transaction_pause(volume);
    if (!has_missed)
        fetch_counts(volume, job, 0);
    else if (patience.awaited.type == LOCK_AG)
        fetch_counts(volume, job,
                     geometry_ag_first_block(&volume->geometry, (uint32_t)patience.awaited.id));
    else
        fetch_lock(volume, patience.awaited);
    return 0;
}

int past_blocks_return_unlocked(struct volume *volume, uint64_t number, uint64_t slices_max)
{
    struct job job = {.number = number};
    int result = transaction_check_writable(volume);
    for (uint64_t i = 0; result == 0 && i < slices_max; i++)
        result = run_slice(volume, &job);
    job_end(&job);
    if (result != -ENOENT) // the workers record what is left
        past_blocks_start(volume, number);
    return result == -ENOENT ? 0 : result;
}

// --- the workers ---------------------------------------------------------------------------------

// Work that has begun is not interrupted because another node has looked at the file. And the node
// that has made debts fetches the lock for them, as long as it has the file open or they are on no
// list.
static bool has_turn(const struct past_blocks *past, const struct job *job)
{
    struct cluster_lock *lock = cluster_lock_get(past->volume->locks, lock_name_inode(job->number));
    bool is_here = cluster_lock_is_cached(lock, job->has_begun ? LOCK_SHARED : LOCK_EXCLUSIVE);
    cluster_lock_put(lock);
    const struct open_inode *open = open_inode_find(past->volume, job->number);
    bool is_unrecorded = job->generation == 0 && !job->has_looked;
    if (past->is_stopping && final_steps_are_over(&past->final, past->volume, past->slice_count))
        return is_unrecorded && (is_here || job->is_owed || job->has_lists);
    return is_here || job->has_lists || (is_unrecorded && job->is_owed) ||
           (open != NULL && open->has_past && open->handles > 0);
}

// The list is asked first, so that a file which another node has taken over is left alone.
static int take_turn(struct past_blocks *past, struct job *job)
{
    struct volume *volume = past->volume;
    bool is_resumed = job->is_resumed && !past->is_stopping;
    job->is_resumed = false;
    int result = transaction_check_writable(volume);
    if (result == 0 && !has_turn(past, job)) {
        if (!is_resumed)
            return -EBUSY;
        result = live_inode_check_listed(volume, volume->slot, job->number, job->generation);
        if (result == -ESTALE) // but this node may have written the file meanwhile
            return has_turn(past, job) ? 0 : -ENOENT;
    }
    past->slice_count++;
    return result != 0 ? result : run_slice(volume, job);
}

// A file that is unlinked while it has the mark stays on that list, whichever node unlinks it.
static void end_turns(struct past_blocks *past, struct job *job, int result)
{
    struct volume *volume = past->volume;
    uint64_t number = job->number, generation = job->generation;
    bool is_listed = generation != 0 && !past->is_stopping && volume_check(volume) == 0;
    if (is_listed && result != -ESTALE && result != -ENOENT) {
        job->error_count = result == -EBUSY || result == -ENOSPC ? 0 : job->error_count + 1;
        rest(past, job);
        return;
    }
    job_free(past, job);
    if (is_listed && result == -ESTALE &&
        live_inode_check_listed(volume, volume->slot, number, generation) == 0)
        reaper_add(inode_table_reaper(volume), number, generation);
}

static void work(void *argument)
{
    struct past_blocks *past = argument;
    struct job *job;
    coroutine_enter_background(past->volume->scheduler);
    for (size_t i = 0; (job = TAILQ_FIRST(&past->queue)) != NULL; i++) {
        TAILQ_REMOVE(&past->queue, job, link);
        int result = take_turn(past, job);
        if (result == 0) {
            TAILQ_INSERT_TAIL(&past->queue, job, link);
            continue;
        }
        end_turns(past, job, result);
        coroutine_pause_in_loop(past->volume->scheduler, i);
    }
    past->worker_count--;
    wait_queue_wake_all(past->volume->scheduler, &past->ended);
}

static void enqueue(struct past_blocks *past, struct job *job)
{
    TAILQ_INSERT_TAIL(&past->queue, job, link);
    if (past->worker_count == WORKERS_MAX)
        return;
    past->worker_count++;
    coroutine_start(past->volume->scheduler, "return past blocks", work, past);
}

static void end_rest(struct past_blocks *past, struct job *job)
{
    TAILQ_REMOVE(&past->resting, job, link);
    job->rest_ticks = 0;
    if (TAILQ_EMPTY(&past->resting))
        environment_timer_disarm(past->volume->environment, &past->timer);
}

static void on_tick(struct environment_timer *timer)
{
    struct past_blocks *past = (struct past_blocks *)timer;
    arm(past);
    for (struct job *job = TAILQ_FIRST(&past->resting), *next; job != NULL; job = next) {
        next = TAILQ_NEXT(job, link);
        if (--job->rest_ticks > 0)
            continue;
        end_rest(past, job);
        job->is_resumed = true;
        enqueue(past, job);
    }
}

// NULL once the mount ends.
static struct job *start(struct past_blocks *past, uint64_t number)
{
    struct job *job = find_job(past, number);
    if (past->is_stopping || (job != NULL && job->rest_ticks == 0))
        return job;
    if (job != NULL)
        end_rest(past, job);
    else
        job = job_new(past, number);
    enqueue(past, job);
    return job;
}

void past_blocks_start(struct volume *volume, uint64_t number)
{
    start(inode_table_past_blocks(volume), number);
}

void past_blocks_resume(struct volume *volume, uint64_t number, uint64_t generation)
{
    struct job *job = start(inode_table_past_blocks(volume), number);
    if (job == NULL)
        return;
    job->generation = generation;
    job->is_resumed = true;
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
    past->timer.fire = on_tick;
    TAILQ_INIT(&past->queue);
    TAILQ_INIT(&past->resting);
    wait_queue_init(&past->ended);
    return past;
}

void past_blocks_stop(struct past_blocks *past)
{
    past->is_stopping = true;
    past->final = final_steps_begin(past->volume, past->slice_count);
    for (struct job *job = TAILQ_FIRST(&past->resting), *next; job != NULL; job = next) {
        next = TAILQ_NEXT(job, link);
        end_rest(past, job);
        job_free(past, job);
    }
    while (past->worker_count > 0)
        wait_queue_wait(past->volume->scheduler, &past->ended);
}

void past_blocks_free(struct past_blocks *past)
{
    CHECK(past->worker_count == 0 && past->jobs == NULL);
    free(past);
}
