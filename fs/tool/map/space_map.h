// SPDX-License-Identifier: Apache-2.0
// Free and shared space by region, from the allocation groups as they are on the LUN.
//
// It takes no lock, so it disturbs no node, and sees a change only after its checkpoint. It reads
// the header and the reference tree of each group in use. Free trees are read only if groups are
// larger than regions, which means that there are at most SPACE_MAP_REGIONS_MAX / 2 of them.
#pragma once

#include <stdint.h>

#include "fs/format/format.h"

struct block_device;

enum { SPACE_MAP_REGIONS_MAX = 1024 };

struct space_region {
    uint64_t first_block, block_count;
    uint64_t free_block_count;
    uint64_t shared_block_count; // each once, however many extents have it
};

struct space_map {
    struct space_region regions[SPACE_MAP_REGIONS_MAX]; // cover all groups, in order
    unsigned count;
    unsigned shift; // all regions but the last have 1 << shift blocks
    // Groups with a block that was damaged or being rewritten. Their figures are estimates.
    uint32_t inexact_group_count;
};

// 0, or a negative error if the device or its map of groups cannot be read.
int space_map_read(struct space_map *map, struct block_device *device,
                   const struct geometry *geometry);
