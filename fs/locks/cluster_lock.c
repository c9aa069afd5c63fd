// SPDX-License-Identifier: Apache-2.0
// What users of a lock call. The steps that a lock takes by itself are lock_pump.c.
#include "fs/locks/cluster_lock.h"

#include <errno.h>

#include "base/check.h"
#include "base/runtime/environment.h"
#include "fs/locks/cluster_lock_private.h"
#include "fs/locks/interruptible.h"
#include "fs/locks/lock_types.h"

static enum lock_right right_for(enum lock_mode mode)
{
    return mode == LOCK_SHARED ? RIGHT_SHARED : RIGHT_EXCLUSIVE;
}

static enum lock_right right_needed(enum lock_mode mode, unsigned flags)
{
    if ((flags & LOCK_WITH_EXCLUSIVE_RIGHT) != 0 || mode == LOCK_EXCLUSIVE)
        return RIGHT_EXCLUSIVE;
    return (flags & LOCK_TO_WRITE_TOGETHER) != 0 ? RIGHT_TOGETHER : RIGHT_SHARED;
}

// --- limited waits ---------------------------------------------------------------------------

static const uint64_t brief_ns = 50000000;

struct wait_limit {
    struct environment_timer timer; // first
    struct lock_waiter *waiter;
    uint64_t since_ns;
};

static bool has_limit(unsigned flags)
{
    return flags >> LOCK_PATIENCE_SHIFT != 0;
}

static uint64_t patience_ns(unsigned flags)
{
    return brief_ns << ((flags >> LOCK_PATIENCE_SHIFT) - 1);
}

bool cluster_lock_is_late(const struct cluster_lock *lock, unsigned flags)
{
    return lock->is_late && has_limit(flags) &&
           environment_boot_ns(lock->table->volume->environment) - lock->late_since_ns >=
               patience_ns(flags);
}

static void end_wait(struct environment_timer *timer)
{
    const struct wait_limit *limit = (struct wait_limit *)timer;
    struct cluster_lock *lock = limit->waiter->lock;
    if (limit->waiter->is_done)
        return;
    if (!lock->is_late)
        lock->late_since_ns = limit->since_ns;
    lock->is_late = true;
    cluster_lock_finish_waiter(lock, limit->waiter, -EINPROGRESS);
    cluster_lock_pump(lock); // for the waiters behind it
}

static void sleep_until_done(struct cluster_lock *lock, struct lock_waiter *waiter)
{
    waiter->is_asleep = true;
    cluster_lock_sleep(lock, waiter);
    CHECK(waiter->is_done);
}

static void sleep_within_limit(struct cluster_lock *lock, struct lock_waiter *waiter,
                               unsigned flags)
{
    struct environment *environment = lock->table->volume->environment;
    struct wait_limit limit = {
        .timer.fire = end_wait,
        .waiter = waiter,
        .since_ns = lock->is_late ? lock->late_since_ns : environment_boot_ns(environment),
    };
    if (cluster_lock_is_late(lock, flags)) {
        end_wait(&limit.timer);
        return;
    }
    environment_timer_arm(environment, &limit.timer, limit.since_ns + patience_ns(flags));
    sleep_until_done(lock, waiter);
    environment_timer_disarm(environment, &limit.timer);
}

// --- acquire, release ------------------------------------------------------------------------

static int wait_for_turn(struct cluster_lock *lock, struct lock_waiter *waiter, unsigned flags)
{
    waiter->coroutine = coroutine_current(scheduler_of(lock));
    CHECK(waiter->coroutine != NULL);
    TAILQ_INSERT_TAIL(&lock->waiters, waiter, link);
    if (waiter->is_interruptible)
        TAILQ_INSERT_TAIL(&lock->table->interruptible, waiter, interruptible_link);
    lock->waiter_count++;
    cluster_lock_note_wait(lock, &waiter->mark);
    cluster_lock_pump(lock); // may serve us at once
    if (!waiter->is_done && has_limit(flags))
        sleep_within_limit(lock, waiter, flags);
    else if (!waiter->is_done)
        sleep_until_done(lock, waiter);
    return waiter->result;
}

int cluster_lock_acquire(struct cluster_lock *lock, enum lock_mode mode, unsigned flags)
{
    struct lock_waiter waiter = {
        .lock = lock,
        .mode = mode,
        .right = right_needed(mode, flags),
        .is_try = (flags & LOCK_TRY) != 0,
        .is_interruptible = (flags & (LOCK_INTERRUPTIBLE | LOCK_FOR_LOOK)) != 0,
        .is_look = (flags & LOCK_FOR_LOOK) != 0,
        .is_kernel_read = (flags & LOCK_FOR_KERNEL_READ) != 0,
        .is_kernel_write = (flags & LOCK_FOR_KERNEL_WRITE) != 0,
    };
    CHECK(lock->references > 0);
    lock->table->statistics.acquisitions++;
    if (lock->table->failure != 0)
        return lock->table->failure;
    if (TAILQ_EMPTY(&lock->waiters) && cluster_lock_take(lock, &waiter))
        return 0;
    bool is_busy_here = has_holders(lock) || is_changing_mode(lock) || !TAILQ_EMPTY(&lock->waiters);
    if (waiter.is_try && is_busy_here) {
        lock->is_missed = true;
        return -EAGAIN;
    }
    return wait_for_turn(lock, &waiter, flags);
}

// A request that nobody waits for any more is taken back.
bool cluster_lock_interrupt(struct cluster_lock *lock, const struct coroutine *coroutine, int error)
{
    struct lock_waiter *waiter;
    TAILQ_FOREACH (waiter, &lock->waiters, link) {
        if (waiter->coroutine == coroutine)
            break;
    }
    if (waiter == NULL)
        return false;
    cluster_lock_finish_waiter(lock, waiter, error);
    if (TAILQ_EMPTY(&lock->waiters))
        cluster_lock_cancel(lock);
    return true;
}

bool lock_table_interrupt(struct lock_table *table, const struct coroutine *coroutine, int error)
{
    struct lock_waiter *waiter;
    TAILQ_FOREACH (waiter, &table->interruptible, interruptible_link) {
        if (waiter->coroutine == coroutine)
            return cluster_lock_interrupt(waiter->lock, coroutine, error);
    }
    return interruptible_end(table->volume, coroutine, error);
}

static struct lock_waiter *first_look(const struct lock_table *table)
{
    struct lock_waiter *waiter;
    TAILQ_FOREACH (waiter, &table->interruptible, interruptible_link) {
        if (waiter->is_look)
            break;
    }
    return waiter;
}

static bool is_look_ahead(const struct cluster_lock *lock)
{
    return lock->key.type == LOCK_INODE && lock->state == STATE_REQUESTING &&
           lock->wanted == RIGHT_SHARED && TAILQ_EMPTY(&lock->waiters);
}

// In a batch no answer comes, so no lock leaves the table during the walk.
void lock_table_restart_looks(struct lock_table *table)
{
    const struct lock_service_operations *operations = table->service->operations;
    if (operations->batch_begin != NULL)
        operations->batch_begin(table->service);
    for (const struct lock_waiter *waiter; (waiter = first_look(table)) != NULL;)
        cluster_lock_interrupt(waiter->lock, waiter->coroutine, -ERESTART);
    for (struct cluster_lock *lock = table->by_cookie; lock != NULL; lock = lock->by_cookie.next) {
        if (is_look_ahead(lock))
            cluster_lock_cancel(lock);
    }
    if (operations->batch_end != NULL)
        operations->batch_end(table->service);
}

void cluster_lock_release(struct cluster_lock *lock, enum lock_mode mode)
{
    if (mode == LOCK_SHARED) {
        CHECK(lock->shared_holders > 0);
        lock->shared_holders--;
    } else {
        CHECK(lock->has_exclusive_holder);
        lock->has_exclusive_holder = false;
        cluster_lock_note_may_differ(lock);
    }
    lock->is_late &= is_requested(lock);
    lock_contention_note_use(lock, mode == LOCK_EXCLUSIVE);
    if (has_holders(lock)) {
        if (is_recalling(lock))
            cluster_lock_let_in(lock);
        return;
    }
    if (is_going_down(lock))
        wait_queue_wake_all(scheduler_of(lock), &lock->table->let_in);
    cluster_lock_pump(lock);
}

static void batch_begin(struct lock_service *service)
{
    if (service->operations->batch_begin != NULL)
        service->operations->batch_begin(service);
}

static void batch_end(struct lock_service *service)
{
    if (service->operations->batch_end != NULL)
        service->operations->batch_end(service);
}

// The answer may come at once, and a lock that was denied has nothing to live for.
void cluster_lock_prefetch(struct lock_table *table, const struct lock_name *names, size_t count,
                           enum lock_mode mode, unsigned flags)
{
    batch_begin(table->service);
    for (size_t i = 0; i < count && table->failure == 0; i++) {
        struct cluster_lock *lock = cluster_lock_get(table, names[i]);
        bool is_quiet =
            lock->state == STATE_STABLE && !has_holders(lock) && TAILQ_EMPTY(&lock->waiters);
        bool is_beside = lock_right_kept(lock->right, right_for(mode)) == lock->right;
        if (is_quiet && is_beside && lock->right < right_for(mode))
            cluster_lock_ask(lock, right_for(mode), (flags & LOCK_TRY) != 0);
        else if (!is_quiet)
            lock->is_missed = true;
        cluster_lock_put(lock);
    }
    batch_end(table->service);
}

// --- looking ---------------------------------------------------------------------------------

struct lock_name cluster_lock_name(const struct cluster_lock *lock)
{
    return (struct lock_name){(uint32_t)lock->key.type, lock->key.id};
}

bool cluster_lock_is_cached(const struct cluster_lock *lock, enum lock_mode mode)
{
    return lock->right >= right_for(mode);
}

bool cluster_lock_may_write_data(const struct cluster_lock *lock)
{
    return lock->right >= RIGHT_TOGETHER;
}

bool cluster_lock_is_held(const struct cluster_lock *lock, enum lock_mode mode)
{
    return lock->has_exclusive_holder || (mode == LOCK_SHARED && lock->shared_holders > 0);
}

bool cluster_lock_is_coming(const struct cluster_lock *lock)
{
    return is_requested(lock);
}

bool cluster_lock_is_wanted(const struct cluster_lock *lock)
{
    return (is_called_back(lock) && lock->state != STATE_DELAYING) || !TAILQ_EMPTY(&lock->waiters);
}

bool cluster_lock_is_going(const struct cluster_lock *lock)
{
    return is_going_down(lock);
}

void *cluster_lock_object(const struct cluster_lock *lock)
{
    return lock->object;
}

void cluster_lock_set_object(struct cluster_lock *lock, void *object)
{
    lock->object = object;
}
