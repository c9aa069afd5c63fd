// SPDX-License-Identifier: Apache-2.0
// Releases before 0.4.0 announce the same cluster protocol as 0.4.0, so only their heartbeats tell
// them apart. A node writes its heartbeat before it reads the superblock for the last time, so one
// of the two sees the other:
//
//   this node   no old heartbeat ─► the feature, durable ─► no old heartbeat ─► mounts
//   an old one                  beats ─► reads the superblock: refuses an unknown feature
#include "fs/admin/volume_features.h"

#include <errno.h>

#include "base/cleanup.h"
#include "base/error.h"
#include "base/log.h"
#include "base/sabotage.h"
#include "fs/admin/slots.h"
#include "fs/locks/cluster_lock.h"
#include "fs/locks/freeze.h"
#include "fs/locks/lock_types.h"
#include "fs/volume/superblock.h"
#include "fs/volume/volume.h"

// --- setting a feature ---------------------------------------------------------------------------

// Its writer may have died after the first copy, or before the flush.
static bool is_durable(struct volume *volume, const struct format_superblock_finding *found,
                       uint64_t feature)
{
    for (int i = 0; i < FORMAT_SUPERBLOCK_COUNT; i++) {
        if (superblock_is_ours(volume, &found->places[i]) &&
            (found->places[i].geometry.feature_incompat & feature) == 0)
            return false;
    }
    return block_device_flush(volume->device, volume->scheduler) == 0;
}

static int set_feature(struct volume *volume, uint64_t feature, int (*enter)(struct freeze *freeze))
{
    struct cluster_lock *lock = cluster_lock_get(volume->locks, lock_name_superblock());
    int result = cluster_lock_acquire(lock, LOCK_EXCLUSIVE, LOCK_INTERRUPTIBLE);
    if (result == 0) {
        result = enter(volume->freeze);
        if (result == 0) {
            result = superblock_set_incompat(volume, feature);
            freeze_leave(volume->freeze);
        }
        cluster_lock_release(lock, LOCK_EXCLUSIVE);
    }
    cluster_lock_put(lock);
    return result;
}

// --- old releases --------------------------------------------------------------------------------

static int check_nodes(struct volume *volume)
{
    CLEANUP_FREE uint8_t *buffer = block_buffer_new(BLOCK_BYTES);
    for (uint32_t slot = 0; slot < volume->geometry.slot_count; slot++) {
        struct heartbeat_content heartbeat;
        int result = slot_read_user(volume, slot, buffer, &heartbeat);
        if (result != 0)
            return result;
        if (heartbeat.state == HEARTBEAT_FREE || !heartbeat.is_of_old_release ||
            SABOTAGE(space_mounts_beside_old))
            continue;
        log_error(volume->log, ERROR_OLD_RELEASE, "%s is mounted on %s: %s", volume->device->name,
                  heartbeat.node_name, error_text(-ERROR_OLD_RELEASE));
        return -ERROR_OLD_RELEASE;
    }
    return 0;
}

static int set_borrowing(struct volume *volume)
{
    int result = check_nodes(volume);
    if (result == 0)
        result = set_feature(volume, FEATURE_INCOMPAT_BORROWING, freeze_enter_to_mount);
    if (result != 0)
        return result;
    log_notice(volume->log, "%s: hosts now need lunfs 0.4.0 or later to use this volume",
               volume->device->name);
    return SABOTAGE(space_feature_one_look) ? 0 : check_nodes(volume);
}

int volume_exclude_old_releases(struct volume *volume)
{
    if (volume->options.read_only)
        return volume->options.no_recovery ? 0 : check_nodes(volume);
    struct format_superblock_finding found;
    int result = superblock_find_all(volume, &found);
    if (result != 0) {
        log_warning(volume->log,
                    "%s: cannot read the superblock, so full allocation groups cannot borrow "
                    "blocks until the next mount: %s",
                    volume->device->name, error_text(result));
        return check_nodes(volume);
    }
    result = is_durable(volume, &found, FEATURE_INCOMPAT_BORROWING) ? check_nodes(volume)
                                                                    : set_borrowing(volume);
    if (result != 0)
        return result;
    volume->geometry.feature_incompat |= FEATURE_INCOMPAT_BORROWING;
    volume->may_borrow = true;
    return 0;
}

// --- shared maps ---------------------------------------------------------------------------------

static int share_maps(struct volume *volume, bool is_asked_for)
{
    const uint64_t feature = FEATURE_INCOMPAT_SHARED_MAPS;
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
    bool is_set = (now->geometry.feature_incompat & feature) != 0;
    if (!is_set && !is_asked_for &&
        (now->geometry.feature_compat & FEATURE_COMPAT_SHARED_MAPS_ALLOWED) == 0)
        return -EOPNOTSUPP;
    result = is_durable(volume, &found, feature) ? 0 : set_feature(volume, feature, freeze_enter);
    if (result != 0)
        return result;
    if (!is_set)
        log_notice(volume->log, "%s: clones of large files now share their extent maps",
                   volume->device->name);
    volume->geometry.feature_incompat |= feature;
    volume->may_share_maps = true;
    return 0;
}

int volume_enable_shared_maps(struct volume *volume)
{
    return share_maps(volume, true);
}

int volume_allow_shared_maps(struct volume *volume)
{
    return share_maps(volume, false);
}
