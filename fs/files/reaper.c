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

_Static_assert((int)BATCH_MAX <= (int)LOCK_SET_MAX, "a batch is locked as one set");

// An inode to be freed; in the queue, in a batch, or with a coroutine that waits for LOCK_OPEN.
struct doomed {
    TAILQ_ENTRY(doomed) link;
    struct reaper *reaper;
    uint64_t number, generation;    // together the key of `waiting`
    struct cluster_lock *open_lock; // held EXCLUSIVE while in a batch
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
    struct doomed *waiting;     // by number
    struct doomed_list parked;  // would wait, but WAITERS_MAX others do
    struct doomed_list starved; // lacked a block for a tree node; tried again by the timer
    struct environment_timer starved_timer;
    unsigned worker_count, waiter_count;
    uint64_t added_count, handled_count; // ever in the queue; freed, given up or left to a waiter
    uint64_t taken_count;                // out of the queue
    uint64_t due_count;                  // the first so many do not wait for a full batch
    uint64_t series_count, last_added_ns;
    uint64_t freed_count;
    uint64_t patience_end_ns; // of the newest waiter
    unsigned freeing_waiter_count;
    bool is_stopping;
    struct wait_queue ended;
    struct wait_queue progressed;
};

static void on_gathered(struct environment_timer *timer);
static void on_starved_timer(struct environment_timer *timer);

struct reaper *reaper_new(struct volume *volume)
{
    struct reaper *reaper = calloc(1, sizeof(*reaper));
    CHECK(reaper != NULL);
    reaper->volume = volume;
    reaper->gather_timer.fire = on_gathered;
    TAILQ_INIT(&reaper->queue);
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
    CHECK(TAILQ_EMPTY(&reaper->queue) && TAILQ_EMPTY(&reaper->parked));
    free(reaper);
}

// --- a batch: LOCK_OPEN of each is held EXCLUSIVE --------------------------------------------

static void let_go(struct doomed *doomed)
{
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

static void free_loaded(struct volume *volume, struct inode *inode)
{
    struct reaper *reaper = inode_table_reaper(volume);
    uint64_t number = inode->number, generation = inode_generation(inode);
    int result = inode_free(inode);
    if (result == -ENOSPC && !reaper->is_stopping)
        starve(reaper, number, generation);
    else if (result != 0 && volume_check(volume) == 0)
        log_error(volume->log, error_is_check(result) ? -result : 0,
                  "cannot free unlinked inode %llu, which stays on the orphan list: %s",
                  (unsigned long long)number, error_text(result));
}

static int make_dead_on_disk(struct volume *volume, const struct inode *inodes, size_t count)
{
    struct lock_name names[BATCH_MAX];
    for (size_t i = 0; i < count; i++)
        names[i] = lock_name_inode(inodes[i].number);
    return count > 0 ? journal_lock_write_back(volume->journal, names, count) : 0;
}

static void free_locked(struct volume *volume, struct doomed *const *batch, size_t count)
{
    struct inode inodes[BATCH_MAX];
    size_t loaded = 0;
    for (size_t i = 0; i < count; i++)
        loaded += load_doomed(volume, batch[i], &inodes[loaded]);
    int result = make_dead_on_disk(volume, inodes, loaded);
    for (size_t i = 0; i < loaded; i++) {
        if (result == 0)
            free_loaded(volume, &inodes[i]);
        else
            inode_unload(&inodes[i]);
    }
}

static void reap(struct volume *volume, struct doomed *const *batch, size_t count)
{
    LOCK_SET(set);
    for (size_t i = 0; i < count; i++)
        lock_set_add(&set, lock_name_inode(batch[i]->number), LOCK_EXCLUSIVE);
    if (lock_set_acquire(&set, volume) == 0) {
        free_locked(volume, batch, count);
        lock_set_release(&set);
    }
    for (size_t i = 0; i < count; i++)
        let_go(batch[i]);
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
        reaper->freeing_waiter_count++;
        reap(reaper->volume, &doomed, 1);
        reaper->freeing_waiter_count--;
        reaper->freed_count++;
        wait_queue_wake_all(reaper->volume->scheduler, &reaper->progressed);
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

static void handled(struct reaper *reaper, size_t count)
{
    reaper->handled_count += count;
    wait_queue_wake_all(reaper->volume->scheduler, &reaper->progressed);
}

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
        if (open_inode_find(volume, doomed->number) != NULL || is_waiting(reaper, doomed)) {
            free(doomed);
            handled(reaper, 1);
            continue;
        }
        doomed->open_lock = cluster_lock_get(volume->locks, lock_name_open(doomed->number));
        int result = cluster_lock_acquire(doomed->open_lock, LOCK_EXCLUSIVE, LOCK_TRY);
        if (result == 0)
            return doomed;
        handled(reaper, 1);
        if (result == -EAGAIN && !reaper->is_stopping) {
            start_waiting(doomed);
            continue;
        }
        cluster_lock_put(doomed->open_lock);
        free(doomed);
    }
    return NULL;
}

static bool has_batch(const struct reaper *reaper)
{
    return reaper->taken_count < reaper->due_count ||
           reaper->added_count - reaper->taken_count >= BATCH_MAX;
}

static size_t take_batch(struct reaper *reaper, struct doomed **batch)
{
    uint64_t now_ns = environment_boot_ns(reaper->volume->environment);
    bool is_alone = reaper->added_count - reaper->taken_count == 1;
    uint64_t until_ns = is_alone ? now_ns : now_ns + answer_patience_ns;
    size_t count = 0;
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
    while (has_batch(reaper)) {
        size_t count = take_batch(reaper, batch);
        if (count > 0)
            reap(reaper->volume, batch, count);
        reaper->freed_count += count;
        handled(reaper, count);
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
    reaper->added_count++;
    schedule_added(reaper);
}

// Workers end batches out of order, so a batch of each is waited for beyond; or they run dry.
bool reaper_catch_up(struct reaper *reaper)
{
    uint64_t enough = reaper->added_count + (uint64_t)WORKERS_MAX * BATCH_MAX;
    if (reaper->handled_count == reaper->added_count)
        return false;
    end_gathering(reaper);
    while (reaper->handled_count < reaper->added_count && reaper->handled_count < enough) {
        if (interruptible_wait(reaper->volume, &reaper->progressed) != 0)
            return false;
    }
    return true;
}

void reaper_wait_for_other_nodes(struct reaper *reaper)
{
    struct environment *environment = reaper->volume->environment;
    uint64_t end_ns = reaper->patience_end_ns;
    while (reaper->waiting != NULL && environment_boot_ns(environment) < end_ns)
        environment_sleep(environment, poll_period_ns);
    uint64_t enough = reaper->freed_count + reaper->freeing_waiter_count;
    while (reaper->freeing_waiter_count > 0 && reaper->freed_count < enough) {
        if (interruptible_wait(reaper->volume, &reaper->progressed) != 0)
            return;
    }
}

uint64_t reaper_freed_count(const struct reaper *reaper)
{
    return reaper->freed_count;
}

void reaper_stop(struct reaper *reaper)
{
    struct doomed *doomed, *next;
    reaper->is_stopping = true;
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
