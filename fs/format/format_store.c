// SPDX-License-Identifier: Apache-2.0
#include "fs/format/format_store.h"

#include <string.h>

#include "base/cleanup.h"
#include "base/error.h"
#include "base/sabotage.h"
#include "fs/format/boot_signature.h"

int format_ag_map_extend(struct block_device *device, struct scheduler *scheduler,
                         struct lamport_clock *clock, const struct geometry *geometry,
                         uint32_t known)
{
    CLEANUP_FREE struct ag_map_disk *map = block_buffer_new(BLOCK_BYTES);
    int result = 0;
    for (uint32_t i = known; i < geometry->ag_map_block_count && result == 0; i++) {
        struct block_expectation is = {
            .format_id = geometry->format_id,
            .address = FORMAT_AG_MAP_BLOCK + i,
            .type = BLOCK_TYPE_AG_MAP,
        };
        format_block_init(map, &is);
        format_block_seal(map, lamport_tick(clock));
        result = block_device_write(device, scheduler, is.address * BLOCK_BYTES, map, BLOCK_BYTES);
    }
    return result != 0 || known == geometry->ag_map_block_count
               ? result
               : block_device_flush(device, scheduler);
}

static int store_at(struct block_device *device, struct scheduler *scheduler, uint64_t version,
                    const struct geometry *geometry, uint64_t block)
{
    CLEANUP_FREE struct superblock_disk *disk = block_buffer_new(BLOCK_BYTES);
    format_superblock_encode(disk, geometry, block);
    format_block_seal(disk, version);
    int result = block_device_write(device, scheduler, block * BLOCK_BYTES, disk, BLOCK_BYTES);
    return result != 0 || SABOTAGE(superblock_copy_unflushed)
               ? result
               : block_device_flush(device, scheduler);
}

static bool is_renamed(const struct geometry *before, const struct geometry *after)
{
    return memcmp(before->uuid, after->uuid, sizeof(after->uuid)) != 0 ||
           strcmp(before->label, after->label) != 0;
}

int format_superblock_replace(struct block_device *device, struct scheduler *scheduler,
                              struct lamport_clock *clock,
                              const struct format_superblock_finding *found,
                              const struct geometry *geometry)
{
    uint64_t blocks[FORMAT_SUPERBLOCK_COUNT];
    int result = 0;
    if (found->chosen != 0 || found->places[0].decoded != 0)
        return -ERROR_VOLUME_NEEDS_FSCK;
    for (int i = 0; i < FORMAT_SUPERBLOCK_COUNT; i++)
        lamport_observe(clock, found->places[i].version);
    uint64_t version = lamport_tick(clock);
    geometry_superblock_blocks(geometry, blocks);
    for (int i = FORMAT_SUPERBLOCK_COUNT - 1; i >= 0 && result == 0; i--)
        result = store_at(device, scheduler, version, geometry, blocks[i]);
    // A failure leaves an outdated signature, which the next mount corrects.
    if (result == 0 && is_renamed(&found->places[0].geometry, geometry))
        boot_signature_refresh(device, scheduler, geometry);
    return result;
}
