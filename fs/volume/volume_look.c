// SPDX-License-Identifier: Apache-2.0
#include "fs/volume/volume_look.h"

#include <string.h>

#include "base/block/block_device.h"
#include "base/log.h"
#include "base/sabotage.h"
#include "base/text.h"
#include "fs/format/format_find.h"
#include "fs/volume/volume.h"

enum { PROOF_POLL_NS = 20 * 1000 * 1000 };

static void measure(struct volume *volume)
{
    block_device_measure(volume->device);
    if (volume->recovery_device != NULL && volume->recovery_device != volume->device)
        block_device_measure(volume->recovery_device);
}

// What looks at the size meanwhile has its room before it.
static void adopt_size(struct volume *volume, const struct geometry *now)
{
    struct geometry *g = &volume->geometry;
    TEXT(size, 32);
    if (volume->allocator != NULL)
        volume->upcalls->allocator_grow(volume->allocator, now->ag_count);
    if (volume->cache != NULL)
        volume->upcalls->cache_grow(volume->cache, now->block_count);
    g->feature_incompat = now->feature_incompat;
    g->ag_map_block_count = now->ag_map_block_count;
    g->ag_count = now->ag_count;
    g->block_count = now->block_count;
    g->further_lun_count = now->further_lun_count;
    g->indirect_luns = now->indirect_luns;
    memcpy(g->further_luns, now->further_luns, sizeof(g->further_luns));
    text_add_size(&size, geometry_size_bytes(g));
    log_notice(volume->log, "%s: the volume has grown to %s", volume->device->name, size.bytes);
}

static void adopt_slots(struct volume *volume, const struct geometry *now)
{
    struct geometry *g = &volume->geometry;
    g->feature_incompat = now->feature_incompat;
    memcpy(g->added_slots, now->added_slots, sizeof(g->added_slots));
    g->added_slot_count = now->added_slot_count;
    g->slot_count = now->slot_count;
    log_notice(volume->log, "%s: the volume now has %u node slots", volume->device->name,
               g->slot_count);
}

// Whether the superblock names the LUNs that this node has.
static bool has_named_luns(const struct volume *volume, const struct geometry *now)
{
    for (uint32_t i = 0; i < now->further_lun_count && i < volume->lun_count; i++) {
        if (now->further_luns[i].id != volume->lun_ids[i])
            return false;
    }
    return now->further_lun_count == volume->lun_count;
}

void volume_adopt(struct volume *volume, const struct geometry *now)
{
    memcpy(volume->geometry.label, now->label, sizeof(now->label));
    memcpy(volume->geometry.device_id, now->device_id, sizeof(now->device_id));
    volume->geometry.feature_compat = now->feature_compat;
    volume->geometry.feature_incompat |=
        now->feature_incompat & (FEATURE_INCOMPAT_BORROWING | FEATURE_INCOMPAT_SHARED_MAPS);
    if (volume->luns != NULL && !has_named_luns(volume, now))
        volume->upcalls->volume_luns_look(volume->luns);
    if (now->slot_count > volume->geometry.slot_count)
        adopt_slots(volume, now);
    if (now->block_count <= volume->geometry.block_count)
        return;
    measure(volume);
    if (now->block_count <= volume->device->size_bytes / BLOCK_BYTES)
        adopt_size(volume, now);
}

void volume_adopt_proved(struct volume *volume, const struct geometry *now, uint64_t since_ns)
{
    if (geometry_used_lun_count(now) > geometry_used_lun_count(&volume->geometry)) {
        while (volume->failure == 0 && !gate_has_beaten_since(volume->gate, since_ns))
            environment_sleep(volume->environment, PROOF_POLL_NS);
    }
    if (volume->failure == 0)
        volume_adopt(volume, now);
}

void volume_look(struct volume *volume)
{
    struct format_superblock_finding found;
    uint64_t since_ns = environment_boot_ns(volume->environment);
    if (SABOTAGE(volume_look_never))
        return;
    int result = format_superblock_find(volume->device, volume->scheduler, &found);
    if (result == 0 &&
        memcmp(found.places[found.chosen].geometry.format_id, volume->geometry.format_id, 16) == 0)
        volume_adopt_proved(volume, &found.places[found.chosen].geometry, since_ns);
}

bool volume_has_data_range(struct volume *volume, uint64_t block, uint64_t count)
{
    if (geometry_is_data_range(&volume->geometry, block, count))
        return true;
    volume_look(volume);
    return geometry_is_data_range(&volume->geometry, block, count);
}
