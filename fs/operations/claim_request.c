// SPDX-License-Identifier: Apache-2.0
#include "fs/operations/claim_request.h"

#include <errno.h>
#include <fcntl.h>
#include <string.h>

#include "base/runtime/coroutine.h"
#include "base/runtime/environment.h"
#include "fs/files/awaited_disks.h"
#include "fs/files/open_file.h"
#include "fs/files/open_inode.h"
#include "fs/locks/cluster_lock.h"
#include "fs/locks/lock_types.h"
#include "fs/locks/lock_watch.h"
#include "fs/operations/claim_exchange.h"
#include "fs/operations/operation.h"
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

// --- from a block export to the mount ------------------------------------------------------------

int operation_await_claim(struct volume *volume, uint64_t inode, const uint8_t offer[16])
{
    struct open_file *file;
    int result = operation_open(volume, inode, O_RDONLY, &file);
    if (result != 0)
        return result;
    awaited_disk_add(file->inode, offer);
    return operation_release(volume, file);
}

// -EBUSY: the file has an owner. Its source may take the offer back first, so a withdrawal proves
// nothing until the record has been read again.
static int try_to_receive(struct volume *volume, struct open_file *file, const uint8_t *offer)
{
    struct disk_claim found;
    int result = operation_get_claim(volume, file->inode->number, &found);
    if (result == 0 && found.node_id != 0 &&
        memcmp(found.export_id, offer, sizeof(found.export_id)) == 0) {
        result = operation_withdraw_offer(volume, file, &found);
        if (result == 0)
            result = operation_get_claim(volume, file->inode->number, &found);
    }
    return result == 0 && found.node_id != 0 ? -EBUSY : result;
}

// As long as a block export waits, which covers a restart of the owner's daemon.
int operation_receive_claim(struct volume *volume, struct open_file *file)
{
    static const uint64_t limit_ns = 20 * UINT64_C(1000000000), pause_max_ns = 1000000000;
    const uint8_t *offer = file->inode->awaited_offer;
    if (offer == NULL || file->inode->owner_lock != NULL)
        return 0;
    uint64_t end_ns = environment_boot_ns(volume->environment) + limit_ns;
    int result = try_to_receive(volume, file, offer);
    for (uint64_t pause_ns = look_ns;
         result == -EBUSY && environment_boot_ns(volume->environment) < end_ns;) {
        operation_request_claim(volume, file->inode->number);
        environment_sleep(volume->environment, pause_ns);
        pause_ns = pause_ns < pause_max_ns ? 2 * pause_ns : pause_ns;
        result = try_to_receive(volume, file, offer);
    }
    if (result == -EBUSY)
        log_error(volume->log, 0,
                  "inode %llu: a write fails because the disk's owner has not handed it over",
                  (unsigned long long)file->inode->number);
    awaited_disk_remove(file->inode);
    return result;
}
