// SPDX-License-Identifier: Apache-2.0
// A node writes its heartbeat before it reads the superblock for the last time, so one of the two
// sees the other:
//
//   this node   no old heartbeat ─► the feature, durable ─► no old heartbeat ─► borrows
//   an old one                  beats ─► reads the superblock: refuses an unknown feature
#include "fs/admin/volume_borrowing.h"

#include <errno.h>
#include <stdlib.h>

#include "base/error.h"
#include "base/log.h"
#include "base/runtime/coroutine.h"
#include "base/sabotage.h"
#include "fs/admin/slots.h"
#include "fs/locks/cluster_lock.h"
#include "fs/locks/freeze.h"
#include "fs/locks/lock_types.h"
#include "fs/volume/superblock.h"
#include "fs/volume/volume.h"

static const uint64_t tick_ns = 1000000000;
enum { TICKS_MAX = 120, FREEZING_TICKS_MAX = 3 };

// --- who is there --------------------------------------------------------------------------------

static void tell_refusal(struct volume *volume, const char *node_name)
{
    if (!volume->has_told_of_old_node)
        log_line(volume->log, LOG_LEVEL_WARNING, ERROR_VOLUME_OLD_NODE,
                 "%s: a full allocation group cannot record more shared blocks while %s runs an "
                 "older release: upgrade lunfs on that host",
                 volume->device->name, node_name);
    volume->has_told_of_old_node = true;
}

static int check_nodes(struct volume *volume)
{
    uint8_t *buffer = block_buffer_new(BLOCK_BYTES);
    int result = 0;
    for (uint32_t slot = 0; slot < volume->geometry.slot_count && result == 0; slot++) {
        struct heartbeat_content heartbeat;
        result = slot_read_heartbeat(volume->device, volume->scheduler, &volume->geometry, slot,
                                     buffer, &heartbeat);
        if (result != 0 || heartbeat.state == HEARTBEAT_FREE || !heartbeat.lacks_borrowing ||
            SABOTAGE(space_borrows_beside_old))
            continue;
        tell_refusal(volume, heartbeat.node_name);
        result = -EBUSY;
    }
    free(buffer);
    return result;
}

// --- the superblock's lock -----------------------------------------------------------------------

// It is taken out of rank. Its holder may be waiting for the caller's operation, above all to
// freeze the volume, so the wait has an end.
struct patience {
    struct environment_timer timer; // first
    struct volume *volume;
    struct cluster_lock *lock;
    struct coroutine *waiter;
    unsigned ticks, freezing_ticks;
};

static void arm(struct patience *patience)
{
    struct environment *environment = patience->volume->environment;
    environment_timer_arm(environment, &patience->timer,
                          environment_boot_ns(environment) + tick_ns);
}

static void tick(struct environment_timer *timer)
{
    struct patience *patience = (struct patience *)timer;
    struct freeze *freeze = patience->volume->freeze;
    patience->freezing_ticks += freeze_is_under_way(freeze) || !freeze_lets_write(freeze);
    if (++patience->ticks >= TICKS_MAX || patience->freezing_ticks >= FREEZING_TICKS_MAX)
        cluster_lock_interrupt(patience->lock, patience->waiter, -EBUSY);
    arm(patience);
}

static int acquire(struct volume *volume, struct cluster_lock *lock)
{
    struct patience patience = {.timer.fire = tick,
                                .volume = volume,
                                .lock = lock,
                                .waiter = coroutine_current(volume->scheduler)};
    arm(&patience);
    int result = cluster_lock_acquire(lock, LOCK_EXCLUSIVE, 0);
    environment_timer_disarm(volume->environment, &patience.timer);
    return result;
}

// --- the feature ---------------------------------------------------------------------------------

static bool has_feature(const struct volume *volume)
{
    return (volume->geometry.feature_incompat & FEATURE_INCOMPAT_BORROWING) != 0;
}

// The caller's operation keeps the volume from being frozen meanwhile.
static int set_feature(struct volume *volume)
{
    struct cluster_lock *lock = cluster_lock_get(volume->locks, lock_name_superblock());
    int result = acquire(volume, lock);
    if (result == 0) {
        result = superblock_set_incompat(volume, FEATURE_INCOMPAT_BORROWING);
        cluster_lock_release(lock, LOCK_EXCLUSIVE);
    }
    cluster_lock_put(lock);
    if (result != 0 || has_feature(volume))
        return result;
    volume->geometry.feature_incompat |= FEATURE_INCOMPAT_BORROWING;
    log_notice(volume->log,
               "%s: full allocation groups now borrow blocks from others; lunfs 0.3.0 and older "
               "can no longer use this volume",
               volume->device->name);
    return 0;
}

// Its writer may have died after the first copy, or before the flush.
static bool is_in_all_copies(struct volume *volume)
{
    struct format_superblock_finding found;
    bool is_set = superblock_find_all(volume, &found) == 0;
    for (int i = 0; is_set && i < FORMAT_SUPERBLOCK_COUNT; i++)
        is_set = !superblock_is_ours(volume, &found.places[i]) ||
                 (found.places[i].geometry.feature_incompat & FEATURE_INCOMPAT_BORROWING) != 0;
    return is_set && block_device_flush(volume->device, volume->scheduler) == 0;
}

int volume_allow_borrowing(struct volume *volume)
{
    if (has_feature(volume) && is_in_all_copies(volume))
        return check_nodes(volume);
    int result = check_nodes(volume);
    if (result == 0)
        result = set_feature(volume);
    return result != 0 ? result : check_nodes(volume);
}
