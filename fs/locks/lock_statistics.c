// SPDX-License-Identifier: Apache-2.0
#include "fs/locks/lock_statistics.h"

#include "fs/locks/cluster_lock_private.h"

void cluster_lock_sleep(struct cluster_lock *lock, const struct lock_waiter *waiter)
{
    struct lock_statistics *statistics = &lock->table->statistics;
    struct lock_type_statistics *type = &statistics->types[lock->key.type];
    struct environment *environment = lock->table->volume->environment;
    if (environment == NULL || lock_type_of((uint32_t)lock->key.type)->is_held_long) {
        coroutine_wait(scheduler_of(lock));
        return;
    }
    uint64_t began_ns = waiter->mark.since_ns;
    statistics->waiting++;
    coroutine_wait(scheduler_of(lock));
    statistics->waiting--;
    uint64_t waited_ns = environment_boot_ns(environment) - began_ns;
    histogram_record(&statistics->waits, waited_ns);
    type->waits++;
    type->wait_ns += waited_ns;
}

const struct lock_statistics *lock_table_statistics(const struct lock_table *table)
{
    return &table->statistics;
}
