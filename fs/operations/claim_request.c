// SPDX-License-Identifier: Apache-2.0
#include "fs/operations/claim_request.h"

#include <errno.h>

#include "base/runtime/coroutine.h"
#include "base/runtime/environment.h"
#include "fs/locks/cluster_lock.h"
#include "fs/locks/lock_types.h"
#include "fs/locks/lock_watch.h"
#include "fs/volume/volume.h"

static const uint64_t wait_ns = 50000000, look_ns = 1000000;

void operation_watch_claim(struct volume *volume, uint64_t inode, struct lock_watcher *watcher)
{
    struct cluster_lock *lock = cluster_lock_get(volume->locks, lock_name_owner(inode));
    cluster_lock_watch(lock, watcher);
    if (watcher != NULL)
        return;
    cluster_lock_put(lock);
    cluster_lock_put(lock); // the reference of the call that began the watch
}

struct timed_wait {
    struct environment_timer timer; // first
    struct cluster_lock *lock;
    struct coroutine *coroutine;
};

static void give_up(struct environment_timer *timer)
{
    const struct timed_wait *wait = (const struct timed_wait *)timer;
    cluster_lock_interrupt(wait->lock, wait->coroutine, -ETIMEDOUT);
}

// A grant can cross the cancellation, and no callback would take this lock away again.
static bool wait_for_lock(struct volume *volume, struct cluster_lock *lock, enum lock_mode mode)
{
    struct environment *environment = volume->environment;
    struct timed_wait wait = {{.fire = give_up}, lock, coroutine_current(volume->scheduler)};
    environment_timer_arm(environment, &wait.timer, environment_boot_ns(environment) + wait_ns);
    int result = cluster_lock_acquire(lock, mode, 0);
    environment_timer_disarm(environment, &wait.timer);
    if (result == 0)
        cluster_lock_release(lock, mode);
    while (cluster_lock_is_coming(lock) && volume_check(volume) == 0)
        environment_sleep(environment, look_ns);
    cluster_lock_give_back(lock);
    return result == 0;
}

// A master calls a holder back only if the wanted mode differs from that of its last callback. Of
// two requests with different modes, at least one therefore reaches the owner.
void operation_request_claim(struct volume *volume, uint64_t inode)
{
    struct cluster_lock *lock = cluster_lock_get(volume->locks, lock_name_owner(inode));
    if (!wait_for_lock(volume, lock, LOCK_SHARED))
        wait_for_lock(volume, lock, LOCK_EXCLUSIVE);
    cluster_lock_put(lock);
}
