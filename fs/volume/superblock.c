// SPDX-License-Identifier: Apache-2.0
#include "fs/volume/superblock.h"

#include <stdlib.h>
#include <string.h>

#include "base/block/block_device.h"
#include "base/block/medium.h"
#include "base/error.h"
#include "base/lamport.h"
#include "base/sabotage.h"
#include "fs/volume/volume.h"

bool superblock_is_ours(const struct volume *volume, const struct format_superblock_place *place)
{
    return place->verified == 0 && place->decoded == 0 &&
           memcmp(place->geometry.format_id, volume->geometry.format_id, 16) == 0;
}

int superblock_write(struct volume *volume, const struct format_superblock_place *place,
                     const struct geometry *geometry)
{
    struct superblock_disk *disk = block_buffer_new(BLOCK_BYTES);
    format_superblock_encode(disk, geometry, place->block);
    lamport_observe(&volume->clock, place->version);
    format_block_seal(disk, lamport_tick(&volume->clock));
    int result = block_device_write(volume->device, volume->scheduler, place->block * BLOCK_BYTES,
                                    disk, BLOCK_BYTES);
    free(disk);
    return result != 0 || SABOTAGE(superblock_feature_unflushed)
               ? result
               : block_device_flush(volume->device, volume->scheduler);
}

struct feature_change {
    uint64_t ro_compat_set, ro_compat_clear;
    uint64_t incompat_set;
};

// All copies get what the newest one says: one that was left behind must not become the newest.
static int change_place(struct volume *volume, const struct format_superblock_place *place,
                        const struct geometry *newest, const struct feature_change *change)
{
    struct geometry geometry = *newest;
    geometry.feature_ro_compat =
        (geometry.feature_ro_compat | change->ro_compat_set) & ~change->ro_compat_clear;
    geometry.feature_incompat |= change->incompat_set;
    if (geometry.feature_ro_compat == place->geometry.feature_ro_compat &&
        geometry.feature_incompat == place->geometry.feature_incompat)
        return 0;
    return superblock_write(volume, place, &geometry);
}

int superblock_find_all(struct volume *volume, struct format_superblock_finding *found)
{
    int result = format_superblock_find(volume->device, volume->scheduler, found);
    int first = found->places[0].verified;
    return result == 0 && !error_is_check(first) && !medium_is_suspected(first) ? first : result;
}

static int change_all(struct volume *volume, const struct feature_change *change)
{
    struct format_superblock_finding found;
    int result = superblock_find_all(volume, &found);
    if (result != 0)
        return result;
    if (!superblock_is_ours(volume, &found.places[found.chosen]))
        return -ERROR_BLOCK_FORMAT_ID;
    for (int i = FORMAT_SUPERBLOCK_COUNT - 1; i >= 0 && result == 0; i--) {
        if (superblock_is_ours(volume, &found.places[i]))
            result = change_place(volume, &found.places[i], &found.places[found.chosen].geometry,
                                  change);
    }
    return result;
}

int superblock_change_ro_compat(struct volume *volume, uint64_t set, uint64_t clear)
{
    struct feature_change change = {.ro_compat_set = set, .ro_compat_clear = clear};
    return change_all(volume, &change);
}

int superblock_set_incompat(struct volume *volume, uint64_t set)
{
    struct feature_change change = {.incompat_set = set};
    return change_all(volume, &change);
}
