// SPDX-License-Identifier: Apache-2.0
#include "fs/check/compact/block_set.h"

#include <stdlib.h>

#include "base/memory.h"

enum { REGION_BLOCKS = 1 << 16, ZONE_REGIONS = 1 << 12 };

struct block_set_region {
    uint32_t count, capacity;
    uint16_t offsets[];
};

void block_set_deinit(struct block_set *set)
{
    for (size_t zone = 0; zone < set->zone_count; zone++) {
        for (size_t i = 0; set->zones[zone] != NULL && i < ZONE_REGIONS; i++)
            free(set->zones[zone][i]);
        free(set->zones[zone]);
    }
    free(set->zones);
    *set = (struct block_set){.zone_count = 0};
}

// `*index` is where the block is, or belongs.
static bool find(const struct block_set_region *region, uint64_t block, uint32_t *index)
{
    uint32_t low = 0, high = region->count;
    while (low < high) {
        uint32_t middle = (low + high) / 2;
        if (region->offsets[middle] < block % REGION_BLOCKS)
            low = middle + 1;
        else
            high = middle;
    }
    *index = low;
    return low < region->count && region->offsets[low] == block % REGION_BLOCKS;
}

static struct block_set_region *region_with_room(struct block_set *set, uint64_t number)
{
    size_t zone = number / ZONE_REGIONS;
    if (zone >= set->zone_count)
        set->zones = memory_resize(set->zones, zone + 1, sizeof(void *));
    while (zone >= set->zone_count)
        set->zones[set->zone_count++] = NULL;
    if (set->zones[zone] == NULL)
        set->zones[zone] = memory_new(ZONE_REGIONS * sizeof(void *));
    struct block_set_region *region = set->zones[zone][number % ZONE_REGIONS];
    if (region == NULL)
        region = memory_new(sizeof(*region));
    if (region->count == region->capacity) {
        region->capacity += region->capacity / 4 + 8;
        region = memory_resize(region, 1, sizeof(*region) + region->capacity * sizeof(uint16_t));
    }
    set->zones[zone][number % ZONE_REGIONS] = region;
    return region;
}

bool block_set_add(struct block_set *set, uint64_t block)
{
    struct block_set_region *region = region_with_room(set, block / REGION_BLOCKS);
    uint32_t at;
    if (find(region, block, &at))
        return false;
    memmove(region->offsets + at + 1, region->offsets + at,
            (region->count - at) * sizeof(uint16_t));
    region->offsets[at] = (uint16_t)block;
    region->count++;
    return true;
}

bool block_set_has(const struct block_set *set, uint64_t block)
{
    uint64_t number = block / REGION_BLOCKS, zone = number / ZONE_REGIONS;
    if (zone >= set->zone_count || set->zones[zone] == NULL)
        return false;
    const struct block_set_region *region = set->zones[zone][number % ZONE_REGIONS];
    uint32_t at;
    return region != NULL && find(region, block, &at);
}
