// SPDX-License-Identifier: Apache-2.0
#include "fs/admin/volume_change.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/block/block_device.h"
#include "base/error.h"
#include "base/sabotage.h"
#include "fs/admin/slots.h"
#include "fs/admin/volume_spread.h"
#include "fs/format/format_change.h"
#include "fs/format/format_store.h"
#include "fs/locks/cluster_lock.h"
#include "fs/locks/freeze.h"
#include "fs/locks/lock_types.h"
#include "fs/volume/superblock.h"
#include "fs/volume/volume.h"
#include "fs/volume/volume_look.h"

// --- the superblock --------------------------------------------------------------------------

static int change_superblock(struct volume *volume, struct volume_change *change)
{
    struct format_superblock_finding found;
    int result = format_superblock_find(volume->device, volume->scheduler, &found);
    if (result != 0)
        return result;
    if (!superblock_is_ours(volume, &found.places[found.chosen]))
        return -ERROR_BLOCK_FORMAT_ID;
    struct geometry geometry = found.places[found.chosen].geometry;
    result = change->run(change, volume, &geometry);
    if (result == 0)
        result = format_superblock_replace(volume->device, volume->scheduler, &volume->clock,
                                           &found, &geometry);
    if (result == 0)
        volume_adopt(volume, &geometry);
    return result;
}

int volume_change_frozen(struct volume *volume, struct volume_change *change)
{
    return change_superblock(volume, change);
}

// A copy that is taken of a frozen volume is not to change under way.
static int change_thawed(struct volume *volume, struct volume_change *change)
{
    int result = freeze_enter(volume->freeze);
    if (result != 0)
        return result;
    result = change_superblock(volume, change);
    freeze_leave(volume->freeze);
    return result;
}

static int change_still(struct volume *volume, struct volume_change *change)
{
    int result = freeze_hold(volume->freeze);
    if (result != 0)
        return result;
    result = change_superblock(volume, change);
    freeze_let_go(volume->freeze);
    return result;
}

int volume_change_superblock(struct volume *volume, struct volume_change *change)
{
    struct freeze_status frozen;
    if (volume->journal == NULL)
        return -EROFS;
    freeze_status_get(volume->freeze, &frozen);
    if (frozen.state != FREEZE_NONE)
        return -EBUSY;
    struct cluster_lock *lock = cluster_lock_get(volume->locks, lock_name_superblock());
    int result = cluster_lock_acquire(lock, LOCK_EXCLUSIVE, 0);
    if (result == 0) {
        result = change->freezes ? change_still(volume, change) : change_thawed(volume, change);
        cluster_lock_release(lock, LOCK_EXCLUSIVE);
    }
    cluster_lock_put(lock);
    if (result == 0)
        volume_spread_update(volume);
    return result;
}

// --- label -----------------------------------------------------------------------------------

struct label_change {
    struct volume_change change; // first
    const char *label;
    struct text *why;
};

static int set_label(struct volume_change *change, struct volume *volume, struct geometry *geometry)
{
    const struct label_change *label = (const struct label_change *)change;
    (void)volume;
    return format_label_set(geometry->label, label->label, label->why);
}

int volume_change_label(struct volume *volume, const char *label, struct text *why)
{
    struct label_change change = {.change.run = set_label, .label = label, .why = why};
    return volume_change_superblock(volume, &change.change);
}

// --- size ------------------------------------------------------------------------------------

// Whoever is in a slot, or comes into one from now on, beats before he reads the superblock; who
// then finds a volume larger than his LUN does not mount it.
static bool sees(const struct lun_sight *sight, const struct lun_sight *wanted)
{
    if (SABOTAGE(volume_grow_unasked))
        return true;
    return sight->block_count >= wanted->block_count &&
           (sight->lun_id == wanted->lun_id || SABOTAGE(volume_lun_by_size));
}

static int find_laggard(struct volume *volume, const struct lun_sight *wanted,
                        struct volume_laggard *laggard)
{
    uint8_t *buffer = block_buffer_new(BLOCK_BYTES);
    int result = 0;
    for (uint32_t slot = 0; slot < volume->geometry.slot_count && result == 0; slot++) {
        struct heartbeat_content heartbeat;
        result = slot_read_user(volume, slot, buffer, &heartbeat);
        if (result != 0 || heartbeat.state == HEARTBEAT_FREE || sees(&heartbeat.sight, wanted))
            continue;
        memcpy(laggard->node_name, heartbeat.node_name, sizeof(laggard->node_name));
        laggard->device_block_count = heartbeat.sight.block_count;
        result = -EAGAIN;
    }
    free(buffer);
    return result;
}

struct size_change {
    struct volume_change change; // first
    uint64_t lun_id;             // of the LUN that it grows on to; 0: none
    struct volume_laggard *laggard;
    struct text *why;
};

// A LUN that is named, and holds nothing yet, is taken by whoever adds it.
static int check_named(const struct size_change *size, const struct geometry *geometry)
{
    uint32_t used = geometry_used_lun_count(geometry);
    bool is_named = used < geometry->further_lun_count;
    if (size->lun_id != 0)
        return is_named && geometry->further_luns[used].id == size->lun_id ? 0 : -ESTALE;
    if (!is_named)
        return 0;
    text_add(size->why, "a LUN is being added to the volume; if that was interrupted, run lunfs "
                        "device add again to finish it");
    return -EBUSY;
}

static int set_size(struct volume_change *change, struct volume *volume, struct geometry *geometry)
{
    const struct size_change *size = (const struct size_change *)change;
    uint32_t map_blocks = geometry->ag_map_block_count, luns = geometry->further_lun_count;
    int result = check_named(size, geometry);
    if (result == 0)
        result = geometry_grow(geometry, volume->device->size_bytes / BLOCK_BYTES, size->why);
    struct lun_sight wanted = {geometry->block_count,
                               luns > 0 ? geometry->further_luns[luns - 1].id : 0,
                               geometry->lun_epoch};
    if (result == 0)
        result = find_laggard(volume, &wanted, size->laggard);
    if (result == 0)
        result = format_ag_map_extend(volume->device, volume->scheduler, &volume->clock, geometry,
                                      map_blocks);
    return result;
}

int volume_change_size_onto(struct volume *volume, uint64_t lun_id, struct volume_laggard *laggard,
                            struct text *why)
{
    struct size_change change = {
        .change.run = set_size, .lun_id = lun_id, .laggard = laggard, .why = why};
    *laggard = (struct volume_laggard){.node_name = ""};
    return volume_change_superblock(volume, &change.change);
}

int volume_change_size(struct volume *volume, struct volume_laggard *laggard, struct text *why)
{
    return volume_change_size_onto(volume, 0, laggard, why);
}
