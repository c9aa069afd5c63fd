// SPDX-License-Identifier: Apache-2.0
// A lock and the table of them, for cluster_lock.c (what users call), lock_pump.c (who may hold,
// what is asked for), cluster_lock_table.c (which locks there are) and lock_demotion.c (giving up)
// alone.
#pragma once

#include "fs/locks/cluster_lock.h"

#include <sys/queue.h>
#include <uthash.h>

#include "base/runtime/coroutine.h"
#include "base/sabotage.h"
#include "fs/locks/lock_contention.h"
#include "fs/locks/lock_service.h"
#include "fs/locks/lock_state.h"
#include "fs/locks/lock_statistics.h"
#include "fs/locks/lock_types.h"
#include "fs/locks/lock_waits.h"
#include "fs/volume/volume.h"

struct demotion_round;

struct lock_waiter {
    TAILQ_ENTRY(lock_waiter) link;
    TAILQ_ENTRY(lock_waiter) interruptible_link;
    struct cluster_lock *lock;
    struct coroutine *coroutine;
    enum lock_mode mode;
    enum lock_right right; // that the node must have for it
    int result;
    bool is_try; // another node's or coroutine's hold fails it
    bool is_interruptible, is_look;
    bool is_kernel_read, is_kernel_write;
    bool is_asleep; // else it is still on its way into the wait
    bool is_done;
    struct wait_mark mark;
};

struct lock_key {
    uint64_t id;
    uint64_t type;
};

struct cluster_lock {
    UT_hash_handle by_key;
    UT_hash_handle by_cookie;
    TAILQ_ENTRY(cluster_lock) idle_link;
    TAILQ_HEAD(waiter_list, lock_waiter) waiters;
    struct lock_table *table;
    struct lock_key key;
    uint64_t cookie; // 0: nothing asked for or held
    unsigned references;
    unsigned shared_holders;
    unsigned waiter_count;
    unsigned served_before_yield; // how many waiters may still be served though others wait
    enum lock_state state;        // changed by lock_state_apply alone
    enum lock_right right;        // what the cluster granted
    enum lock_right wanted;       // while is_requested: what we asked for
    uint64_t requested_ns;        // while is_requested: since when
    enum lock_right keep;         // while must_go_down: what we may keep
    bool has_exclusive_holder;    // like shared_holders: holds begin and end within a state
    bool is_idle_linked;          // is in an idle list, which also depends on references
    bool is_missed;     // a try or prefetch found it in use here, in any state; until it is idle
    unsigned loans;     // what the kernel keeps of what the lock protects
    uint64_t loan_node; // whose it is, as the kernel calls it
    // While loans are called in, what the kernel may have to finish first is let in.
    enum lock_state recall;  // changed by lock_state_apply alone
    unsigned recalled_loans; // LOAN_* that the kernel is to drop; 0 between recalls
    unsigned recall_holds;   // shared holds of those who call in, or wait to
    bool is_late;            // lock_patience
    uint64_t late_since_ns;  // when the first wait began that has run out
    void *object;
    struct lock_watcher *watcher;       // fs/locks/lock_watch.h
    struct lock_contention *contention; // NULL: no other node has wanted it lately
    // For lock_waits.c.
    LIST_ENTRY(cluster_lock) contended_link;
    bool is_contended; // is in that list, which it leaves some time after its waits have ended
    struct wait_mark callback_mark; // while is_called_back
    const char *last_holder;
};

struct idle_locks {
    TAILQ_HEAD(, cluster_lock) list; // oldest first
    size_t count;
};

struct lock_table {
    struct lock_service_client client; // first: the service's view of the table
    struct lock_service *service;
    struct volume *volume;
    struct cluster_lock *by_key;
    struct cluster_lock *by_cookie;
    struct idle_locks idle, idle_opens; // LOCK_OPEN apart: it is to push no inode out of the cache
    TAILQ_HEAD(interruptible_list, lock_waiter) interruptible;
    LIST_HEAD(, cluster_lock) contended; // those that have had a wait since the last report
    uint64_t next_cookie;
    unsigned demoting_count;
    struct demotion_round *round; // still takes locks (lock_demotion.c)
    struct wait_queue demoted;    // somebody waits for demotions to end
    struct wait_queue let_in; // demotions wait for what they let in, recalls for those of others
    uint64_t change_count;
    struct wait_queue changed; // lock_table_wait_change
    int failure;
    struct lock_contention contentions[LOCK_CONTENTIONS];
    struct lock_statistics statistics;
};

static inline struct scheduler *scheduler_of(const struct cluster_lock *lock)
{
    return lock->table->volume->scheduler;
}

static inline const struct lock_hooks *cluster_lock_hooks(const struct cluster_lock *lock)
{
    return &lock->table->volume->upcalls->lock_hooks[lock->key.type];
}

static inline bool has_holders(const struct cluster_lock *lock)
{
    return lock->shared_holders > 0 || lock->has_exclusive_holder;
}

// A request is in flight, cancelled or not.
static inline bool is_requested(const struct cluster_lock *lock)
{
    return lock->state == STATE_REQUESTING || lock->state == STATE_CANCELLING ||
           lock->state == STATE_YIELDING;
}

// A coroutine lowers the mode, for another node or not.
static inline bool is_going_down(const struct cluster_lock *lock)
{
    return lock->state == STATE_DEMOTING || lock->state == STATE_RELEASING;
}

static inline bool is_changing_mode(const struct cluster_lock *lock)
{
    return is_requested(lock) || is_going_down(lock);
}

// Another node waits for this one.
static inline bool is_called_back(const struct cluster_lock *lock)
{
    return lock->state == STATE_YIELDING || lock->state == STATE_BLOCKING ||
           lock->state == STATE_DELAYING || lock->state == STATE_DEMOTING;
}

// The mode is to go down to `keep`, whether that has begun or not.
static inline bool must_go_down(const struct cluster_lock *lock)
{
    return is_called_back(lock) || lock->state == STATE_RELEASING || lock->state == STATE_ABANDONED;
}

static inline bool is_recalling(const struct cluster_lock *lock)
{
    return lock->recall != STATE_NO_RECALL;
}

// The kernel's reads do not wait for the recall to end.
static inline bool lets_reads_in(const struct cluster_lock *lock)
{
    return is_recalling(lock) && lock->recall != STATE_NOTIFIED &&
           !SABOTAGE(recall_leaves_reads_waiting);
}

static inline void cluster_lock_set_right(struct cluster_lock *lock, enum lock_right right)
{
    uint64_t *held = &lock->table->statistics.types[lock->key.type].held;
    *held = *held + (right != RIGHT_NONE) - (lock->right != RIGHT_NONE);
    lock->right = right;
}

// What a table hears of its service.
extern const struct lock_service_client cluster_lock_client;
// Takes the one step that is possible now; may free the lock.
void cluster_lock_pump(struct cluster_lock *lock);
// The lock may have become idle, or be so no more; may free it.
void cluster_lock_settle(struct cluster_lock *lock);
// Holds the lock for the waiter, queued or not, if it may have it now.
bool cluster_lock_take(struct cluster_lock *lock, const struct lock_waiter *waiter);
// Takes it out of the queue with its result; it runs on.
void cluster_lock_finish_waiter(struct cluster_lock *lock, struct lock_waiter *waiter, int result);
// Asks the cluster for more than the lock has. May free the lock.
void cluster_lock_ask(struct cluster_lock *lock, enum lock_right right, bool no_wait);
// Takes back the request in flight, if there is one that is not cancelled yet. May free the lock.
void cluster_lock_cancel(struct cluster_lock *lock);
void cluster_lock_fail_waiters(struct cluster_lock *lock, int error);
// Something changed that lock_table_wait_change waits for.
void lock_table_note_change(struct lock_table *table);
// A wait for the lock begins, here or on another node.
void cluster_lock_note_wait(struct cluster_lock *lock, struct wait_mark *mark);
// Sleeps until the waiter is done, and counts the wait.
void cluster_lock_sleep(struct cluster_lock *lock, const struct lock_waiter *waiter);
// 0: the lock has none any more.
void cluster_lock_set_cookie(struct cluster_lock *lock, uint64_t cookie);

// Starts a coroutine that gives the right up down to `keep`, which is less. No exclusive holder, no
// request in flight.
void cluster_lock_start_demotion(struct cluster_lock *lock, enum lock_right keep);
// While loans are called in: lets in the waiters that the kernel may have to finish first.
void cluster_lock_let_in(struct cluster_lock *lock);
// Calls in those of `loans` that were lent, of pages those of the range (length 0: to the end), and
// waits until the kernel has dropped them, and what others call in, too.
void cluster_lock_call_in(struct cluster_lock *lock, unsigned loans, uint64_t offset,
                          uint64_t length);
// Tells the service that the right is down to `keep`.
void cluster_lock_let_go(struct cluster_lock *lock, enum lock_right keep);
// An exclusive hold ends, or the right goes so far that others may write (rule 71). Does not wait.
void cluster_lock_note_may_differ(const struct cluster_lock *lock);
