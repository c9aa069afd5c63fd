// SPDX-License-Identifier: Apache-2.0
#include "fs/locks/lock_waits.h"

#include "base/runtime/environment.h"
#include "fs/locks/cluster_lock_private.h"
#include "fs/locks/lock_types.h"

static void forget_if_ended(struct cluster_lock *lock)
{
    lock->is_contended = is_called_back(lock) || !TAILQ_EMPTY(&lock->waiters);
    if (!lock->is_contended)
        LIST_REMOVE(lock, contended_link);
}

// An operation may wait for 200,000 locks, one after another. They must not pile up for one walk.
static void forget_latest_ended(struct lock_table *table)
{
    for (int i = 0; i < 2 && !LIST_EMPTY(&table->contended); i++)
        forget_if_ended(LIST_FIRST(&table->contended));
}

void cluster_lock_note_wait(struct cluster_lock *lock, struct wait_mark *mark)
{
    struct environment *environment = lock->table->volume->environment;
    *mark =
        (struct wait_mark){.since_ns = environment != NULL ? environment_boot_ns(environment) : 0};
    if (lock->is_contended || lock_type_of((uint32_t)lock->key.type)->is_held_long)
        return;
    forget_latest_ended(lock->table);
    lock->is_contended = true;
    LIST_INSERT_HEAD(&lock->table->contended, lock, contended_link);
}

static void forget_ended_waits(struct lock_table *table)
{
    struct cluster_lock *lock, *next;
    for (lock = LIST_FIRST(&table->contended); lock != NULL; lock = next) {
        next = LIST_NEXT(lock, contended_link);
        forget_if_ended(lock);
    }
}

void lock_table_visit_waits(struct lock_table *table,
                            void (*visit)(void *context, const struct lock_wait *wait),
                            void *context)
{
    struct cluster_lock *lock;
    struct lock_waiter *waiter;
    forget_ended_waits(table);
    LIST_FOREACH (lock, &table->contended, contended_link) {
        struct lock_wait wait = {
            .name = cluster_lock_name(lock),
            .mark = &lock->callback_mark,
            .holder_count = lock->shared_holders + lock->has_exclusive_holder,
            .last_holder = lock->last_holder,
            .is_requested = is_requested(lock),
            .is_demoting = is_going_down(lock),
            .is_recalling = is_recalling(lock),
        };
        if (is_called_back(lock))
            visit(context, &wait);
        TAILQ_FOREACH (waiter, &lock->waiters, link) {
            wait.mark = &waiter->mark;
            wait.coroutine = waiter->coroutine;
            wait.waiter = coroutine_name(waiter->coroutine);
            visit(context, &wait);
        }
    }
}
