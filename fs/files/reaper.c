// SPDX-License-Identifier: Apache-2.0
// Two nodes close an unlinked file at the same time; A unlinked it:
//
//   A  close: drops its hold ── LOCK_OPEN EX? at once: no (B has it) ── waits ──── EX: dead, goes
//   B           close: drops its hold ── the callback made A's right go ── LOCK_OPEN EX: frees it
//
// "At once" is a short way for the many files that nobody else ever opened; who is refused waits in
// the queue, because a right may be cached where no handle is open, and only a request that waits
// makes it go.
#include "fs/files/reaper.h"

#include <stdlib.h>
#include <sys/queue.h>

#include "base/check.h"
#include "base/error.h"
#include "base/hash_limit.h"
#include "base/log.h"
#include "base/memory.h"
#include "base/runtime/coroutine.h"
#include "base/runtime/environment.h"
#include "base/sabotage.h"
#include "fs/files/inode_free.h"
#include "fs/files/inode_table.h"
#include "fs/files/live_inode.h"
#include "fs/files/look_ahead.h"
#include "fs/locks/cluster_lock.h"
#include "fs/locks/interruptible.h"
#include "fs/locks/lock_set.h"
#include "fs/locks/lock_types.h"
#include "fs/maps/work_slice.h"
#include "fs/volume/volume.h"
#include "journal/journal.h"

enum {
    WORKERS_MAX = 2,
    BATCH_MAX = 24,  // inodes made dead on disk together
    SERIES_MIN = 16, // inodes in quick succession, after which the next ones wait for a full batch
    // Each waiter's stack takes two of the 65530 mappings that a process may have by default.
    WAITERS_MAX = 8192,
};

static const uint64_t open_lock_patience_ns = 1000000000, poll_period_ns = 1000000;
// The longest gap within a series, and the longest wait for a full batch.
static const uint64_t gather_ns = 100000000;
static const uint64_t answer_patience_ns = 100000000;
static const uint64_t starved_retry_ns = 10000000000;
// For small inodes, once the mount ends. Guests may be waiting for the next worker.
static const uint64_t stop_patience_ns = 1000000000;

_Static_assert((int)BATCH_MAX <= (int)LOCK_SET_MAX, "a batch is locked as one set");

// An inode to be freed; in a list, in a batch, or with a coroutine that waits for LOCK_OPEN.
struct doomed {
    TAILQ_ENTRY(doomed) link, pending_link;
    uint64_t sequence; // so many were added before it
    struct reaper *reaper;
    uint64_t number, generation;    // together the key of `waiting`
    struct cluster_lock *open_lock; // held EXCLUSIVE in a batch, and in `held` and `begun`
    bool is_begun;                  // it is dead on disk, and one slice was not enough
    bool is_done;                   // freed, or given up
    struct coroutine *waiter;
    UT_hash_handle by_number; // while it waits
};

enum { DOOMED_KEY_BYTES = 2 * sizeof(uint64_t) };

TAILQ_HEAD(doomed_list, doomed);

struct reaper {
    struct environment_timer gather_timer; // first
    bool is_gathering;                     // it is armed
    struct volume *volume;
    struct doomed_list queue;
    struct doomed_list held;    // come before the queue
    struct doomed_list begun;   // take turns, one slice each
    struct doomed_list pending; // of these three and the batches, by sequence
    struct doomed *waiting;     // by number
    struct doomed_list parked;  // would wait, but WAITERS_MAX others do
    struct doomed_list starved; // lacked a block for a tree node; tried again by the timer
    struct environment_timer starved_timer;
    unsigned worker_count, waiter_count;
    uint64_t added_count; // ever in the queue
    uint64_t taken_count; // out of the queue
    uint64_t due_count;   // the first so many do not wait for a full batch
    uint64_t series_count, last_added_ns;
    uint64_t freed_count, step_count; // inodes; steps of large ones
    uint64_t patience_end_ns;         // of the newest waiter
    bool is_stopping, is_paused, leaves_all;
    uint64_t stop_ns;         // at which the work ends then
    struct final_steps final; // of all large inodes together
    struct wait_queue ended;
    struct wait_queue progressed;
};

static void on_gathered(struct environment_timer *timer);
static void on_starved_timer(struct environment_timer *timer);
static void start_worker(struct reaper *reaper);

struct reaper *reaper_new(struct volume *volume)
{
    struct reaper *reaper = calloc(1, sizeof(*reaper));
    CHECK(reaper != NULL);
    reaper->volume = volume;
    reaper->gather_timer.fire = on_gathered;
    TAILQ_INIT(&reaper->queue);
    TAILQ_INIT(&reaper->held);
    TAILQ_INIT(&reaper->begun);
    TAILQ_INIT(&reaper->pending);
    TAILQ_INIT(&reaper->parked);
    TAILQ_INIT(&reaper->starved);
    reaper->starved_timer.fire = on_starved_timer;
    wait_queue_init(&reaper->ended);
    wait_queue_init(&reaper->progressed);
    return reaper;
}

void reaper_free(struct reaper *reaper)
{
    CHECK(reaper->worker_count == 0 && reaper->waiter_count == 0);
    CHECK(TAILQ_EMPTY(&reaper->pending) && TAILQ_EMPTY(&reaper->parked));
    free(reaper);
}

// --- a batch: LOCK_OPEN of each is held EXCLUSIVE --------------------------------------------

static void handled(struct doomed *doomed)
{
    struct reaper *reaper = doomed->reaper;
    TAILQ_REMOVE(&reaper->pending, doomed, pending_link);
    wait_queue_wake_all(reaper->volume->scheduler, &reaper->progressed);
}

static void let_go(struct doomed *doomed)
{
    handled(doomed);
    cluster_lock_release(doomed->open_lock, LOCK_EXCLUSIVE);
    cluster_lock_put(doomed->open_lock);
    free(doomed);
}

// Whether it is still there and still has no links.
static bool load_doomed(struct volume *volume, const struct doomed *doomed, struct inode *inode)
{
    if (live_inode_load_orphan(inode, volume, doomed->number, doomed->generation) != 0)
        return false;
    if (inode_link_count(inode) == 0)
        return true;
    inode_unload(inode);
    return false;
}

static void starve(struct reaper *reaper, uint64_t number, uint64_t generation)
{
    struct environment *environment = reaper->volume->environment;
    struct doomed *doomed = memory_new(sizeof(*doomed));
    *doomed = (struct doomed){.number = number, .generation = generation};
    if (TAILQ_EMPTY(&reaper->starved))
        environment_timer_arm(environment, &reaper->starved_timer,
                              environment_boot_ns(environment) + starved_retry_ns);
    TAILQ_INSERT_TAIL(&reaper->starved, doomed, link);
}

static void end_starving(struct reaper *reaper, bool tries_again)
{
    struct doomed *doomed = TAILQ_FIRST(&reaper->starved), *next;
    TAILQ_INIT(&reaper->starved);
    for (; doomed != NULL; doomed = next) {
        next = TAILQ_NEXT(doomed, link);
        if (tries_again)
            reaper_add(reaper, doomed->number, doomed->generation);
        free(doomed);
    }
}

static void on_starved_timer(struct environment_timer *timer)
{
    end_starving((struct reaper *)((char *)timer - offsetof(struct reaper, starved_timer)), true);
}

static bool has_batch(const struct reaper *reaper)
{
    if (reaper->is_paused && !reaper->is_stopping)
        return !TAILQ_EMPTY(&reaper->held);
    return !TAILQ_EMPTY(&reaper->held) || reaper->taken_count < reaper->due_count ||
           reaper->added_count - reaper->taken_count >= BATCH_MAX;
}

static bool has_no_steps_left(const struct reaper *reaper)
{
    return reaper->is_stopping &&
           final_steps_are_over(&reaper->final, reaper->volume, reaper->step_count);
}

static bool has_no_time_left(const struct reaper *reaper)
{
    return reaper->leaves_all ||
           (reaper->is_stopping &&
            (reaper->is_paused ||
             environment_boot_ns(reaper->volume->environment) >= reaper->stop_ns));
}

struct batch_slice {
    struct work_slice slice; // first
    struct reaper *reaper;
    bool is_alone; // the batch has one inode
};

static bool must_end(struct work_slice *slice)
{
    const struct batch_slice *batch = (const struct batch_slice *)slice;
    struct reaper *reaper = batch->reaper;
    reaper->step_count++;
    wait_queue_wake_all(reaper->volume->scheduler, &reaper->progressed);
    bool others_wait = !batch->is_alone || has_batch(reaper) || !TAILQ_EMPTY(&reaper->begun);
    return has_no_steps_left(reaper) ||
           (others_wait && slice->has_advanced && slice->step_count >= WORK_SLICE_STEPS);
}

static void free_loaded(struct doomed *doomed, struct inode *inode)
{
    struct reaper *reaper = doomed->reaper;
    struct volume *volume = reaper->volume;
    int result = inode_free(inode);
    doomed->is_begun = result == -ERESTART;
    doomed->is_done = !doomed->is_begun;
    if (result == -ENOSPC && !reaper->is_stopping)
        starve(reaper, doomed->number, doomed->generation);
    else if (result != 0 && doomed->is_done && volume_check(volume) == 0)
        log_error(volume->log, error_is_check(result) ? -result : 0,
                  "cannot free unlinked inode %llu, which stays on the orphan list: %s",
                  (unsigned long long)doomed->number, error_text(result));
}

static int make_dead_on_disk(struct volume *volume, struct doomed *const *batch, size_t count)
{
    struct lock_name names[BATCH_MAX];
    size_t name_count = 0;
    for (size_t i = 0; i < count; i++) {
        if (!batch[i]->is_done && !batch[i]->is_begun)
            names[name_count++] = lock_name_inode(batch[i]->number);
    }
    return name_count > 0 ? journal_lock_write_back(volume->journal, names, name_count) : 0;
}

// The slice ends with the first inode that it cannot finish.
static int free_locked(struct reaper *reaper, const struct lock_set *set,
                       struct doomed *const *batch, size_t count)
{
    struct batch_slice slice = {{.locks = set, .must_end = must_end}, reaper, count == 1};
    struct inode inodes[BATCH_MAX];
    for (size_t i = 0; i < count; i++)
        batch[i]->is_done = !load_doomed(reaper->volume, batch[i], &inodes[i]);
    int result = make_dead_on_disk(reaper->volume, batch, count);
    bool is_over = result != 0;
    for (size_t i = 0; i < count; i++) {
        if (batch[i]->is_done)
            continue;
        if (is_over) {
            inode_unload(&inodes[i]);
            continue;
        }
        inodes[i].slice = &slice.slice;
        free_loaded(batch[i], &inodes[i]);
        is_over = batch[i]->is_begun;
    }
    return result;
}

static void put_back(struct reaper *reaper, struct doomed *const *batch, size_t count)
{
    for (size_t i = 0; i < count; i++) {
        cluster_lock_release(batch[i]->open_lock, LOCK_EXCLUSIVE);
        cluster_lock_put(batch[i]->open_lock);
        TAILQ_INSERT_HEAD(&reaper->queue, batch[i], link);
        reaper->taken_count--;
    }
}

// An inode that is not finished keeps LOCK_OPEN, so no other node begins with it meanwhile.
static void reap(struct reaper *reaper, struct doomed *const *batch, size_t count)
{
    LOCK_SET(set);
    if (reaper->is_paused && !reaper->is_stopping && !batch[0]->is_begun) {
        put_back(reaper, batch, count);
        return;
    }
    for (size_t i = 0; i < count; i++)
        lock_set_add(&set, lock_name_inode(batch[i]->number), LOCK_EXCLUSIVE);
    bool is_left = has_no_time_left(reaper) || (batch[0]->is_begun && has_no_steps_left(reaper));
    int result = is_left ? -ECANCELED : lock_set_acquire(&set, reaper->volume);
    if (result == 0) {
        result = free_locked(reaper, &set, batch, count);
        lock_set_release(&set);
    }
    for (size_t i = 0; i < count; i++) {
        struct doomed_list *list = batch[i]->is_begun ? &reaper->begun : &reaper->held;
        reaper->freed_count += batch[i]->is_done;
        if (result != 0 || batch[i]->is_done)
            let_go(batch[i]);
        else
            TAILQ_INSERT_TAIL(list, batch[i], link);
    }
}

// --- waiting for who has it open -------------------------------------------------------------

static void ended(struct reaper *reaper, unsigned *count)
{
    --*count;
    wait_queue_wake_all(reaper->volume->scheduler, &reaper->ended);
}

static bool is_waiting(const struct reaper *reaper, const struct doomed *doomed)
{
    const uint64_t key[] = {doomed->number, doomed->generation};
    const struct doomed *found;
    HASH_FIND(by_number, reaper->waiting, key, DOOMED_KEY_BYTES, found);
    return found != NULL;
}

// While the inode was queued, a node that had it open may have freed it and given its number to a
// new file. A request for that file's LOCK_OPEN would block its opens until it is closed (rule 67).
static bool may_queue_for(struct volume *volume, const struct doomed *doomed)
{
    struct inode inode;
    LOCK_SET(set);
    if (live_inode_is_cached_unlinked(volume, doomed->number, doomed->generation) ||
        SABOTAGE(handoff_free_unchecked))
        return true;
    lock_set_add(&set, lock_name_inode(doomed->number), LOCK_SHARED);
    if (lock_set_acquire(&set, volume) != 0)
        return false;
    bool is_doomed = load_doomed(volume, doomed, &inode);
    if (is_doomed)
        inode_unload(&inode);
    lock_set_release(&set);
    return is_doomed;
}

static void hand_to_workers(struct doomed *doomed)
{
    struct reaper *reaper = doomed->reaper;
    struct doomed *later = TAILQ_FIRST(&reaper->pending);
    while (later != NULL && later->sequence < doomed->sequence)
        later = TAILQ_NEXT(later, pending_link);
    if (later != NULL)
        TAILQ_INSERT_BEFORE(later, doomed, pending_link);
    else
        TAILQ_INSERT_TAIL(&reaper->pending, doomed, pending_link);
    TAILQ_INSERT_TAIL(&reaper->held, doomed, link);
    start_worker(reaper);
}

static void wait_and_reap_one(struct doomed *doomed)
{
    struct reaper *reaper = doomed->reaper;
    int result = -ECANCELED;
    doomed->waiter = coroutine_current(reaper->volume->scheduler);
    bool may_queue = !reaper->is_stopping && may_queue_for(reaper->volume, doomed);
    if (may_queue && !reaper->is_stopping) // which may have begun meanwhile
        result = cluster_lock_acquire(doomed->open_lock, LOCK_EXCLUSIVE, 0);
    doomed->waiter = NULL;
    HASH_DELETE(by_number, reaper->waiting, doomed);
    if (result == 0) {
        hand_to_workers(doomed);
    } else {
        cluster_lock_put(doomed->open_lock);
        free(doomed);
    }
}

static void wait_and_reap(void *argument)
{
    struct doomed *doomed = argument;
    struct reaper *reaper = doomed->reaper;
    wait_and_reap_one(doomed);
    for (size_t i = 0; (doomed = TAILQ_FIRST(&reaper->parked)) != NULL; i++) {
        TAILQ_REMOVE(&reaper->parked, doomed, link);
        wait_and_reap_one(doomed);
        coroutine_pause_in_loop(reaper->volume->scheduler, i);
    }
    ended(reaper, &reaper->waiter_count);
}

static void start_waiting(struct doomed *doomed)
{
    struct reaper *reaper = doomed->reaper;
    HASH_ADD(by_number, reaper->waiting, number, DOOMED_KEY_BYTES, doomed);
    reaper->patience_end_ns =
        environment_boot_ns(reaper->volume->environment) + open_lock_patience_ns;
    if (reaper->waiter_count >= WAITERS_MAX) {
        TAILQ_INSERT_TAIL(&reaper->parked, doomed, link);
        return;
    }
    reaper->waiter_count++;
    coroutine_start(reaper->volume->scheduler, "wait to free an inode", wait_and_reap, doomed);
}

// --- the queue -------------------------------------------------------------------------------

// One frame for each master, instead of a round trip for each inode. The requests wait: the node
// that created a file caches its lock, and would refuse a try.
static void ask_for_open_locks(struct reaper *reaper)
{
    struct volume *volume = reaper->volume;
    struct lock_name names[BATCH_MAX];
    size_t seen = 0, count = 0;
    for (const struct doomed *doomed = TAILQ_FIRST(&reaper->queue);
         doomed != NULL && seen++ < BATCH_MAX; doomed = TAILQ_NEXT(doomed, link)) {
        if (live_inode_is_cached_unlinked(volume, doomed->number, doomed->generation))
            names[count++] = lock_name_open(doomed->number);
    }
    if (count > 1)
        cluster_lock_prefetch(volume->locks, names, count, LOCK_EXCLUSIVE, 0);
}

// The next one whose LOCK_OPEN is ours; NULL when the queue is empty. An answer that was asked for
// ahead is awaited until `until_ns`.
static struct doomed *take_one(struct reaper *reaper, uint64_t until_ns)
{
    struct volume *volume = reaper->volume;
    struct doomed *doomed;
    for (size_t i = 0; (doomed = TAILQ_FIRST(&reaper->queue)) != NULL; i++) {
        TAILQ_REMOVE(&reaper->queue, doomed, link);
        reaper->taken_count++;
        look_ahead_wait_for_lock(volume, lock_name_open(doomed->number), until_ns);
        coroutine_pause_in_loop(volume->scheduler, i);
        // Whoever closes it here adds it again.
        if (open_inode_find(volume, doomed->number) != NULL || is_waiting(reaper, doomed) ||
            has_no_time_left(reaper)) {
            handled(doomed);
            free(doomed);
            continue;
        }
        doomed->open_lock = cluster_lock_get(volume->locks, lock_name_open(doomed->number));
        int result = cluster_lock_acquire(doomed->open_lock, LOCK_EXCLUSIVE, LOCK_TRY);
        if (result == 0)
            return doomed;
        handled(doomed);
        if (result == -EAGAIN && !reaper->is_stopping) {
            start_waiting(doomed);
            continue;
        }
        cluster_lock_put(doomed->open_lock);
        free(doomed);
    }
    return NULL;
}

static struct doomed *take_first(struct doomed_list *list)
{
    struct doomed *doomed = TAILQ_FIRST(list);
    if (doomed != NULL)
        TAILQ_REMOVE(list, doomed, link);
    return doomed;
}

static size_t take_batch(struct reaper *reaper, struct doomed **batch)
{
    uint64_t now_ns = environment_boot_ns(reaper->volume->environment);
    bool is_alone = reaper->added_count - reaper->taken_count == 1;
    uint64_t until_ns = is_alone ? now_ns : now_ns + answer_patience_ns;
    size_t count = 0;
    while (count < BATCH_MAX && (batch[count] = take_first(&reaper->held)) != NULL)
        count++;
    if (count > 0)
        return count;
    ask_for_open_locks(reaper);
    while (count < BATCH_MAX && (batch[count] = take_one(reaper, until_ns)) != NULL)
        count++;
    return count;
}

static void work(void *argument)
{
    struct reaper *reaper = argument;
    struct doomed *batch[BATCH_MAX];
    size_t freed = 0;
    while (has_batch(reaper) || !TAILQ_EMPTY(&reaper->begun)) {
        size_t count = has_batch(reaper) ? take_batch(reaper, batch) : 0;
        if (count > 0)
            reap(reaper, batch, count);
        if ((batch[0] = take_first(&reaper->begun)) != NULL) {
            reap(reaper, batch, 1);
            coroutine_pause(reaper->volume->scheduler);
        }
        for (size_t i = 0; i < count; i++)
            coroutine_pause_in_loop(reaper->volume->scheduler, freed++);
    }
    ended(reaper, &reaper->worker_count);
}

static void start_worker(struct reaper *reaper)
{
    if (!has_batch(reaper) || reaper->worker_count >= WORKERS_MAX)
        return;
    reaper->worker_count++;
    coroutine_start(reaper->volume->scheduler, "free unlinked inodes", work, reaper);
}

// What is in the queue waits for no more.
static void end_gathering(struct reaper *reaper)
{
    if (reaper->is_gathering)
        environment_timer_disarm(reaper->volume->environment, &reaper->gather_timer);
    reaper->is_gathering = false;
    reaper->due_count = reaper->added_count;
    start_worker(reaper);
}

static void on_gathered(struct environment_timer *timer)
{
    struct reaper *reaper = (struct reaper *)timer;
    reaper->is_gathering = false;
    end_gathering(reaper);
}

static void schedule_added(struct reaper *reaper)
{
    struct environment *environment = reaper->volume->environment;
    uint64_t now_ns = environment_boot_ns(environment);
    if (now_ns - reaper->last_added_ns > gather_ns)
        reaper->series_count = 0;
    reaper->last_added_ns = now_ns;
    if (++reaper->series_count <= SERIES_MIN || reaper->is_stopping) {
        end_gathering(reaper);
        return;
    }
    if (!reaper->is_gathering)
        environment_timer_arm(environment, &reaper->gather_timer, now_ns + gather_ns);
    reaper->is_gathering = true;
    start_worker(reaper);
}

void reaper_add(struct reaper *reaper, uint64_t number, uint64_t generation)
{
    if (reaper->volume->journal == NULL || volume_check(reaper->volume) != 0)
        return;
    struct doomed *doomed = calloc(1, sizeof(*doomed));
    CHECK(doomed != NULL);
    doomed->reaper = reaper;
    doomed->number = number;
    doomed->generation = generation;
    TAILQ_INSERT_TAIL(&reaper->queue, doomed, link);
    TAILQ_INSERT_TAIL(&reaper->pending, doomed, pending_link);
    doomed->sequence = reaper->added_count++;
    schedule_added(reaper);
}

void reaper_set_paused(struct reaper *reaper, bool is_paused)
{
    reaper->is_paused = is_paused;
    start_worker(reaper);
}

void reaper_leave_all(struct reaper *reaper)
{
    reaper->leaves_all = true;
}

// --- waiting for space -----------------------------------------------------------------------

bool reaper_has_pending(const struct reaper *reaper, uint64_t added_count)
{
    return !TAILQ_EMPTY(&reaper->pending) && TAILQ_FIRST(&reaper->pending)->sequence < added_count;
}

int reaper_wait(struct reaper *reaper, uint64_t added_count, uint64_t until_ns)
{
    struct environment *environment = reaper->volume->environment;
    if (reaper_has_pending(reaper, added_count))
        end_gathering(reaper);
    while (reaper_has_pending(reaper, added_count)) {
        if (interruptible_wait(reaper->volume, &reaper->progressed) != 0)
            return -EINTR;
        if (reaper_has_pending(reaper, added_count) && environment_boot_ns(environment) >= until_ns)
            return -EINPROGRESS;
    }
    return 0;
}

void reaper_wait_for_other_nodes(struct reaper *reaper, uint64_t added_count)
{
    struct environment *environment = reaper->volume->environment;
    uint64_t end_ns = reaper->patience_end_ns;
    while (reaper->waiting != NULL && !reaper_has_pending(reaper, added_count) &&
           environment_boot_ns(environment) < end_ns)
        environment_sleep(environment, poll_period_ns);
}

uint64_t reaper_added_count(const struct reaper *reaper)
{
    return reaper->added_count;
}

uint64_t reaper_freed_count(const struct reaper *reaper)
{
    return reaper->freed_count;
}

void reaper_stop(struct reaper *reaper)
{
    struct doomed *doomed, *next;
    reaper->is_stopping = true;
    reaper->stop_ns = environment_boot_ns(reaper->volume->environment) + stop_patience_ns;
    reaper->final = final_steps_begin(reaper->volume, reaper->step_count);
    if (!TAILQ_EMPTY(&reaper->starved))
        environment_timer_disarm(reaper->volume->environment, &reaper->starved_timer);
    end_starving(reaper, false);
    end_gathering(reaper);
    HASH_ITER (by_number, reaper->waiting, doomed, next) {
        if (doomed->waiter != NULL &&
            !cluster_lock_interrupt(doomed->open_lock, doomed->waiter, -ECANCELED))
            lock_table_interrupt(reaper->volume->locks, doomed->waiter, -ECANCELED);
    }
    while (reaper->worker_count > 0 || reaper->waiter_count > 0)
        wait_queue_wait(reaper->volume->scheduler, &reaper->ended);
}
