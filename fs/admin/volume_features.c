// SPDX-License-Identifier: Apache-2.0
// A node writes its heartbeat before it reads the superblock for the last time, so one of the two
// sees the other:
//
//   this node   no old heartbeat ─► the feature, durable ─► no old heartbeat ─► uses it
//   an old one                  beats ─► reads the superblock: refuses an unknown feature
#include "fs/admin/volume_features.h"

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

struct feature {
    uint64_t bit;
    bool (*is_unknown_to)(const struct heartbeat_content *node);
    int (*write)(struct volume *volume, struct cluster_lock *superblock_lock);
    const char *without, *with; // for the log
};

// --- who is there --------------------------------------------------------------------------------

static void tell_refusal(struct volume *volume, const struct feature *feature,
                         const char *node_name)
{
    if ((volume->features_refused & feature->bit) == 0)
        log_line(volume->log, LOG_LEVEL_WARNING, ERROR_VOLUME_OLD_NODE,
                 "%s: %s while %s runs an older release: upgrade lunfs on that host",
                 volume->device->name, feature->without, node_name);
    volume->features_refused |= feature->bit;
}

static int check_nodes(struct volume *volume, const struct feature *feature)
{
    uint8_t *buffer = block_buffer_new(BLOCK_BYTES);
    int result = 0;
    for (uint32_t slot = 0; slot < volume->geometry.slot_count && result == 0; slot++) {
        struct heartbeat_content heartbeat;
        result = slot_read_heartbeat(volume->device, volume->scheduler, &volume->geometry, slot,
                                     buffer, &heartbeat);
        if (result != 0 || heartbeat.state == HEARTBEAT_FREE || !feature->is_unknown_to(&heartbeat))
            continue;
        tell_refusal(volume, feature, heartbeat.node_name);
        result = -EBUSY;
    }
    free(buffer);
    return result;
}

// --- setting a feature ---------------------------------------------------------------------------

static bool has_feature(const struct geometry *geometry, const struct feature *feature)
{
    return (geometry->feature_incompat & feature->bit) != 0;
}

static int set_feature(struct volume *volume, const struct feature *feature)
{
    struct cluster_lock *lock = cluster_lock_get(volume->locks, lock_name_superblock());
    int result = feature->write(volume, lock);
    cluster_lock_put(lock);
    if (result != 0 || has_feature(&volume->geometry, feature))
        return result;
    volume->geometry.feature_incompat |= feature->bit;
    log_notice(volume->log, "%s: %s; lunfs 0.3.0 and older can no longer use this volume",
               volume->device->name, feature->with);
    return 0;
}

// Its writer may have died after the first copy, or before the flush.
static bool is_in_all_copies(struct volume *volume, const struct feature *feature)
{
    struct format_superblock_finding found;
    bool is_set = superblock_find_all(volume, &found) == 0;
    for (int i = 0; is_set && i < FORMAT_SUPERBLOCK_COUNT; i++)
        is_set = !superblock_is_ours(volume, &found.places[i]) ||
                 has_feature(&found.places[i].geometry, feature);
    return is_set && block_device_flush(volume->device, volume->scheduler) == 0;
}

static int enable(struct volume *volume, const struct feature *feature)
{
    if (has_feature(&volume->geometry, feature) && is_in_all_copies(volume, feature))
        return check_nodes(volume, feature);
    int result = check_nodes(volume, feature);
    if (result == 0)
        result = set_feature(volume, feature);
    return result != 0 || SABOTAGE(space_feature_one_look) ? result : check_nodes(volume, feature);
}

// --- borrowing -----------------------------------------------------------------------------------

// The superblock's lock is taken out of rank. Its holder may be waiting for the caller's operation,
// above all to freeze the volume, so the wait has an end.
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

// The caller's operation keeps the volume from being frozen meanwhile.
static int write_borrowing(struct volume *volume, struct cluster_lock *lock)
{
    int result = acquire(volume, lock);
    if (result != 0)
        return result;
    result = superblock_set_incompat(volume, FEATURE_INCOMPAT_BORROWING);
    cluster_lock_release(lock, LOCK_EXCLUSIVE);
    return result;
}

static bool lacks_borrowing(const struct heartbeat_content *node)
{
    return node->lacks_borrowing && !SABOTAGE(space_borrows_beside_old);
}

static const struct feature borrowing = {
    .bit = FEATURE_INCOMPAT_BORROWING,
    .is_unknown_to = lacks_borrowing,
    .write = write_borrowing,
    .without = "a full allocation group cannot record more shared blocks",
    .with = "full allocation groups now borrow blocks from others",
};

int volume_allow_borrowing(struct volume *volume)
{
    return enable(volume, &borrowing);
}

// --- shared maps ---------------------------------------------------------------------------------

static int write_shared_maps(struct volume *volume, struct cluster_lock *lock)
{
    int result = cluster_lock_acquire(lock, LOCK_EXCLUSIVE, LOCK_INTERRUPTIBLE);
    if (result != 0)
        return result;
    result = freeze_enter(volume->freeze);
    if (result == 0) {
        result = superblock_set_incompat(volume, FEATURE_INCOMPAT_SHARED_MAPS);
        freeze_leave(volume->freeze);
    }
    cluster_lock_release(lock, LOCK_EXCLUSIVE);
    return result;
}

static bool lacks_shared_maps(const struct heartbeat_content *node)
{
    return node->lacks_shared_maps && !SABOTAGE(space_shares_beside_old);
}

static const struct feature shared_maps = {
    .bit = FEATURE_INCOMPAT_SHARED_MAPS,
    .is_unknown_to = lacks_shared_maps,
    .write = write_shared_maps,
    .without = "clones of large files cannot share their extent maps",
    .with = "clones of large files now share their extent maps",
};

int volume_enable_shared_maps(struct volume *volume)
{
    int result = volume->may_share_maps ? 0 : enable(volume, &shared_maps);
    if (result == 0)
        volume->may_share_maps = true;
    return result;
}

int volume_allow_shared_maps(struct volume *volume)
{
    if (volume->may_share_maps)
        return 0;
    // Another node may have set the feature a moment ago.
    struct format_superblock_finding found;
    int result = superblock_find_all(volume, &found);
    if (result != 0)
        return result;
    const struct format_superblock_place *now = &found.places[found.chosen];
    if (!superblock_is_ours(volume, now))
        return -ERROR_BLOCK_FORMAT_ID;
    if (has_feature(&now->geometry, &shared_maps))
        volume->geometry.feature_incompat |= shared_maps.bit;
    else if ((now->geometry.feature_compat & FEATURE_COMPAT_SHARED_MAPS_ALLOWED) == 0)
        return -EOPNOTSUPP;
    return volume_enable_shared_maps(volume);
}
