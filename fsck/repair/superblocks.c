// SPDX-License-Identifier: Apache-2.0
#include "fsck/repair/superblocks.h"

#include <stdlib.h>

#include "base/cleanup.h"
#include "fs/check/check.h"
#include "fs/format/spread_copies.h"

static int write_superblock(struct check *check, uint64_t block, uint64_t version)
{
    CLEANUP_FREE struct superblock_disk *disk = block_buffer_new(BLOCK_BYTES);
    format_superblock_encode(disk, &check->geometry, block);
    format_block_seal(disk, version);
    return block_device_write(check->device, check->environment->scheduler, block * BLOCK_BYTES,
                              disk, BLOCK_BYTES);
}

int superblocks_write(struct check *check, uint32_t state)
{
    uint64_t blocks[FORMAT_SUPERBLOCK_COUNT];
    int result = 0;
    check->geometry.state = state;
    for (int i = 0; i < FORMAT_SUPERBLOCK_COUNT; i++)
        lamport_observe(&check->clock, check->finding.places[i].version);
    lamport_observe(&check->clock, check->superblock_version);
    uint64_t version = check->superblock_version = lamport_tick(&check->clock);
    geometry_superblock_blocks(&check->geometry, blocks);
    for (unsigned i = 0; i < FORMAT_SUPERBLOCK_COUNT && result == 0; i++) {
        result = write_superblock(check, blocks[i], version);
        if (result == 0) // one at a time: never two torn ones
            result = block_device_flush(check->device, check->environment->scheduler);
    }
    return result;
}

int superblocks_write_spread(struct check *check)
{
    struct scheduler *scheduler = check->environment->scheduler;
    int result = 0;
    if (check->spread_group_count == 0)
        return 0;
    for (uint32_t i = 0; i < check->spread_group_count && result == 0; i++)
        result = spread_copy_write(check->device, scheduler, &check->geometry,
                                   check->superblock_version, check->spread_groups[i]);
    return result != 0 ? result : block_device_flush(check->device, scheduler);
}
