// SPDX-License-Identifier: Apache-2.0
// All times are multiples of what it costs this node to release the lock, so they fit both a LUN in
// memory and a slow array. Waiting for an idle lock pays as long as it is shorter than a transfer,
// which is about three releases long with its messages and reads.
#include "fs/locks/lock_contention.h"

#include "base/sabotage.h"
#include "fs/locks/cluster_lock_private.h"

enum {
    IDLE_COSTS = 3,
    HOLD_COSTS = 32,
    SKIP_COUNT_FIRST = 16,
    SKIP_GROWTH = 4,
    SKIP_COUNT_MAX = 256,
};

static const uint64_t cost_ns_min = 250000;
static const uint64_t idle_ns_max = 25000000;
static const uint64_t hold_ns_max = 200000000;
static const uint64_t background_hold_ns_max = 4000000; // a guest may be waiting (rule P9)
static const uint64_t remembered_ns = 1000000000;
static const uint64_t long_wait_ns = 1000000000;

static uint64_t smaller(uint64_t a, uint64_t b)
{
    return a < b ? a : b;
}

static uint64_t larger(uint64_t a, uint64_t b)
{
    return a > b ? a : b;
}

static struct environment *environment_of(const struct cluster_lock *lock)
{
    return lock->table->volume->environment;
}

static uint64_t now_ns(const struct cluster_lock *lock)
{
    return environment_boot_ns(environment_of(lock));
}

// --- the table -----------------------------------------------------------------------------------

static struct lock_contention *entry_for(struct lock_table *table, struct lock_name name)
{
    return &table->contentions[(name.id + name.type) % LOCK_CONTENTIONS];
}

static void stop_holding(struct cluster_lock *lock)
{
    if (lock->state != STATE_DELAYING)
        return;
    environment_timer_disarm(environment_of(lock), &lock->contention->timer);
    lock_state_apply(&lock->state, ON_DELAY_END);
}

void lock_contention_attach(struct cluster_lock *lock)
{
    struct lock_contention *entry = entry_for(lock->table, cluster_lock_name(lock));
    if (!lock_name_equal(entry->name, cluster_lock_name(lock)))
        return;
    entry->lock = lock;
    lock->contention = entry;
}

void lock_contention_detach(struct cluster_lock *lock)
{
    if (lock->contention == NULL)
        return;
    stop_holding(lock);
    lock->contention->lock = NULL;
    lock->contention = NULL;
}

// Other locks are held for long, or order rare events that must not be delayed.
static bool may_be_kept(const struct cluster_lock *lock)
{
    return (lock->key.type == LOCK_INODE || lock->key.type == LOCK_AG) &&
           environment_of(lock) != NULL;
}

static void start_history(struct cluster_lock *lock)
{
    struct lock_contention *entry = entry_for(lock->table, cluster_lock_name(lock));
    if (entry->lock != NULL && entry->lock->state == STATE_DELAYING)
        return;
    if (entry->lock != NULL)
        lock_contention_detach(entry->lock);
    *entry = (struct lock_contention){.name = cluster_lock_name(lock)};
    lock_contention_attach(lock);
}

// --- events --------------------------------------------------------------------------------------

static bool is_recent(const struct lock_contention *entry)
{
    return entry->demoted_ns != 0 && now_ns(entry->lock) - entry->demoted_ns < remembered_ns;
}

static uint64_t waited_ns(const struct lock_contention *entry)
{
    return entry->granted_ns > entry->asked_ns ? entry->granted_ns - entry->asked_ns : 0;
}

// A process that waits for the next holder's result cannot be back so soon after the release.
static bool is_back_at_once(const struct lock_contention *entry)
{
    uint64_t cost_ns = larger(entry->release_cost_ns, waited_ns(entry) / HOLD_COSTS);
    return now_ns(entry->lock) - entry->demoted_ns <= cost_ns / 2;
}

void lock_contention_note_request(struct cluster_lock *lock)
{
    struct lock_contention *entry = lock->contention;
    if (entry == NULL)
        return;
    if (!entry->has_returned) {
        entry->skip_count = entry->skip_count_last = SKIP_COUNT_FIRST;
        entry->was_judged = false;
    }
    entry->has_returned = is_recent(entry);
    // Many short uses of a group say nothing about the next one, which may be a guest's long flush.
    if ((!entry->was_judged || entry->name.type == LOCK_AG) && is_back_at_once(entry))
        entry->skip_count = entry->skip_count_last = 0;
    entry->asked_ns = now_ns(lock);
}

void lock_contention_note_grant(struct cluster_lock *lock)
{
    struct lock_contention *entry = lock->contention;
    if (entry == NULL)
        return;
    entry->granted_ns = entry->used_ns = now_ns(lock);
    entry->was_held_exclusively = false;
}

void lock_contention_note_use(struct cluster_lock *lock, bool is_exclusive)
{
    struct lock_contention *entry = lock->contention;
    if (entry == NULL)
        return;
    entry->used_ns = now_ns(lock);
    entry->was_held_exclusively |= is_exclusive;
    entry->is_background = coroutine_is_background(scheduler_of(lock));
}

void lock_contention_note_demotion(struct cluster_lock *lock)
{
    if (lock->contention == NULL)
        return;
    stop_holding(lock);
    lock->contention->demoting_ns = now_ns(lock);
}

// The shortest release counts: a longer hold leaves more to write, which must not lengthen the
// next.
void lock_contention_note_demoted(struct cluster_lock *lock)
{
    struct lock_contention *entry = lock->contention;
    if (entry == NULL || entry->demoting_ns == 0)
        return;
    entry->demoted_ns = now_ns(lock);
    uint64_t cost_ns = entry->demoted_ns - entry->demoting_ns;
    if (entry->was_held_exclusively &&
        (entry->release_cost_ns == 0 || cost_ns < entry->release_cost_ns))
        entry->release_cost_ns = cost_ns;
    entry->was_held_exclusively = false;
}

// --- the hold ------------------------------------------------------------------------------------

// A reader's release is free. It may keep the lock for as long as it has waited for the writers.
static uint64_t cost_ns(const struct lock_contention *entry)
{
    uint64_t cost = larger(entry->release_cost_ns, cost_ns_min);
    return entry->lock->right == RIGHT_SHARED ? larger(cost, waited_ns(entry) / HOLD_COSTS) : cost;
}

static uint64_t idle_ns(const struct lock_contention *entry)
{
    return smaller(IDLE_COSTS * cost_ns(entry), idle_ns_max);
}

// A program that reads or copies a file that another node writes, such as a running disk, is less
// urgent than that writer.
static bool is_less_urgent(const struct lock_contention *entry)
{
    const struct volume *volume = entry->lock->table->volume;
    return entry->is_background ||
           (entry->name.type == LOCK_INODE && volume->glimpses != NULL &&
            volume->upcalls->glimpses_is_written_only_elsewhere(volume->glimpses, entry->name.id));
}

// A long wait means that many nodes queue for the lock, and shorter holds shorten their round.
static uint64_t hold_end_ns(const struct lock_contention *entry)
{
    uint64_t hold_ns = smaller(HOLD_COSTS * cost_ns(entry),
                               is_less_urgent(entry) ? background_hold_ns_max : hold_ns_max);
    if (waited_ns(entry) > long_wait_ns)
        hold_ns = hold_ns * long_wait_ns / waited_ns(entry);
    return SABOTAGE(handoff_hold_endless) ? UINT64_MAX : entry->granted_ns + hold_ns;
}

// Arms the timer for the next moment at which the hold may end; false if it is over.
static bool continue_hold(struct lock_contention *entry)
{
    struct cluster_lock *lock = entry->lock;
    uint64_t now = now_ns(lock);
    uint64_t used_ns = has_holders(lock) ? now : entry->used_ns;
    uint64_t end_ns = smaller(used_ns + idle_ns(entry), hold_end_ns(entry));
    if (now >= end_ns)
        return false;
    environment_timer_arm(environment_of(lock), &entry->timer, end_ns);
    return true;
}

// A hold has paid if the lock was in use for longer than it was idle at the end.
static void judge_hold(struct lock_contention *entry)
{
    bool has_paid = entry->used_ns >= entry->called_back_ns + idle_ns(entry);
    bool was_cut_short = now_ns(entry->lock) >= hold_end_ns(entry) &&
                         (entry->used_ns > entry->called_back_ns || has_holders(entry->lock));
    entry->was_judged = true;
    if (has_paid || was_cut_short) {
        entry->skip_count_last = 0;
        return;
    }
    entry->skip_count = entry->skip_count_last =
        (unsigned)smaller(larger(entry->skip_count_last, 1) * SKIP_GROWTH, SKIP_COUNT_MAX);
    entry->release_cost_ns = 0; // it may have been too low
}

static void on_timer(struct environment_timer *timer)
{
    struct lock_contention *entry = (struct lock_contention *)timer;
    struct cluster_lock *lock = entry->lock;
    if (continue_hold(entry))
        return;
    judge_hold(entry);
    lock_state_apply(&lock->state, ON_DELAY_END);
    cluster_lock_pump(lock);
}

void lock_contention_note_callback(struct cluster_lock *lock)
{
    struct lock_contention *entry = lock->contention;
    if (entry == NULL && may_be_kept(lock))
        start_history(lock);
    if (entry == NULL || !entry->has_returned || is_changing_mode(lock))
        return;
    if (entry->skip_count > 0) {
        entry->skip_count--;
        return;
    }
    entry->called_back_ns = now_ns(lock);
    entry->timer.fire = on_timer;
    if (continue_hold(entry))
        lock_state_apply(&lock->state, ON_DELAY);
}

// --- the right to ask for ------------------------------------------------------------------------

void lock_table_expect_change(struct lock_table *table, struct lock_name name)
{
    struct lock_contention *entry = entry_for(table, name);
    if (lock_name_equal(entry->name, name))
        entry->expects_change = true;
}

// The expectation is used up: if no change follows, the next request is a shared one again.
enum lock_right lock_contention_choose_right(struct cluster_lock *lock, enum lock_right needed)
{
    struct lock_contention *entry = lock->contention;
    if (entry == NULL || needed != RIGHT_SHARED)
        return needed;
    bool expects_change = entry->expects_change && is_recent(entry);
    entry->expects_change = false;
    return expects_change ? RIGHT_EXCLUSIVE : needed;
}
