// SPDX-License-Identifier: Apache-2.0
#include "fs/locks/owned_locks.h"

#include <stdlib.h>

#include "base/memory.h"
#include "fs/locks/cluster_lock.h"
#include "fs/locks/lock_types.h"
#include "fs/volume/volume.h"

// Long enough for the few requests of which a snapshot or a short read consists.
static const uint64_t delay_ns = 50000000;
static const uint64_t patient_delay_ns = 5000000000;

static void arm(struct owned_locks *owned)
{
    struct environment *environment = owned->volume->environment;
    environment_timer_arm(environment, &owned->timer, environment_boot_ns(environment) + delay_ns);
}

// False once the lock is back or no longer needed. A lock that is in use is not requested, and a
// request can be cancelled, so it is looked at again.
static bool request(const struct owned_locks *owned, uint64_t number)
{
    struct volume *volume = owned->volume;
    const struct lock_name name = lock_name_inode(number);
    if (!owned->is_owned(volume, number) || volume_check(volume) != 0)
        return false;
    struct cluster_lock *lock = cluster_lock_get(volume->locks, name);
    bool is_back = cluster_lock_is_cached(lock, LOCK_EXCLUSIVE) && !cluster_lock_is_going(lock);
    cluster_lock_put(lock);
    if (!is_back)
        cluster_lock_prefetch(volume->locks, &name, 1, LOCK_EXCLUSIVE, 0);
    return !is_back;
}

static void on_timer(struct environment_timer *timer)
{
    struct owned_locks *owned = (struct owned_locks *)timer;
    uint64_t now_ns = environment_boot_ns(owned->volume->environment);
    size_t kept = 0;
    for (size_t i = 0; i < owned->count; i++) {
        if (now_ns < owned->lost[i].due_ns || request(owned, owned->lost[i].number))
            owned->lost[kept++] = owned->lost[i];
    }
    owned->count = kept;
    if (kept > 0)
        arm(owned);
}

void owned_locks_init(struct owned_locks *owned, struct volume *volume,
                      bool (*is_owned)(struct volume *volume, uint64_t number))
{
    *owned = (struct owned_locks){.timer.fire = on_timer, .volume = volume, .is_owned = is_owned};
}

void owned_locks_stop(struct owned_locks *owned)
{
    if (owned->count > 0)
        environment_timer_disarm(owned->volume->environment, &owned->timer);
    free(owned->lost);
    *owned = (struct owned_locks){.is_stopped = true};
}

void owned_locks_note_loss(struct owned_locks *owned, uint64_t number, bool is_patient)
{
    uint64_t now_ns = environment_boot_ns(owned->volume->environment);
    struct lost_lock lost = {number, is_patient ? now_ns + patient_delay_ns : now_ns};
    for (size_t i = 0; i < owned->count; i++) {
        if (owned->lost[i].number == number) {
            owned->lost[i] = lost;
            return;
        }
    }
    if (owned->is_stopped)
        return;
    owned->lost = memory_resize(owned->lost, owned->count + 1, sizeof(*owned->lost));
    owned->lost[owned->count++] = lost;
    if (owned->count == 1)
        arm(owned);
}
