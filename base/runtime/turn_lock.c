// SPDX-License-Identifier: Apache-2.0
#include "base/runtime/turn_lock.h"

#include <time.h>

#include "base/check.h"

enum { OWNER_POLL_NS = 20000 };

void turn_lock_init(struct turn_lock *lock)
{
    CHECK(sem_init(&lock->free, 0, 0) == 0);
    atomic_init(&lock->owner_waits, false);
    lock->is_offered = false;
}

void turn_lock_deinit(struct turn_lock *lock)
{
    sem_destroy(&lock->free);
}

void turn_lock_offer(struct turn_lock *lock)
{
    CHECK(!lock->is_offered);
    lock->is_offered = true;
    sem_post(&lock->free);
}

void turn_lock_reclaim(struct turn_lock *lock)
{
    if (!lock->is_offered)
        return;
    atomic_store(&lock->owner_waits, true);
    while (sem_wait(&lock->free) != 0) { // a signal
    }
    atomic_store(&lock->owner_waits, false);
    lock->is_offered = false;
}

bool turn_lock_try(struct turn_lock *lock)
{
    return !atomic_load(&lock->owner_waits) && sem_trywait(&lock->free) == 0;
}

void turn_lock_leave(struct turn_lock *lock)
{
    sem_post(&lock->free);
}

// Too rare to deserve a wake-up of its own in turn_lock_reclaim.
void turn_lock_wait_for_owner(struct turn_lock *lock)
{
    while (!atomic_load(&lock->owner_waits))
        nanosleep(&(struct timespec){.tv_nsec = OWNER_POLL_NS}, NULL);
}
