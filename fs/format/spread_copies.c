// SPDX-License-Identifier: Apache-2.0
#include "fs/format/spread_copies.h"

#include <string.h>

#include "base/cleanup.h"
#include "fs/format/format_find.h"

// --- places ----------------------------------------------------------------------------------

uint32_t spread_copy_next_group(uint32_t ag)
{
    if (ag > UINT32_MAX / 2)
        return UINT32_MAX;
    return ag == 0 ? 1 : 2 * ag;
}

bool spread_copy_is_reserved(const struct geometry *g, uint32_t ag,
                             const struct ag_header_disk *header)
{
    return le32_get(header->reserve_count) > 0 &&
           le64_get(header->reserve[0]) == spread_copy_block(g, ag);
}

// --- one copy --------------------------------------------------------------------------------

bool spread_copy_is_valid(const void *bytes, uint64_t block)
{
    const struct block_header_disk *header = bytes;
    const struct block_expectation expected = {.format_id = header->format_id,
                                               .address = block,
                                               .owner = SPREAD_COPY_OWNER,
                                               .type = BLOCK_TYPE_SUPERBLOCK};
    return format_block_verify(bytes, &expected) == 0;
}

bool spread_copy_is_current(const void *bytes, uint64_t block, const struct geometry *g)
{
    struct geometry copy;
    if (!spread_copy_is_valid(bytes, block) ||
        format_superblock_decode(bytes, UINT64_MAX, &copy) != 0)
        return false;
    copy.state = g->state;
    copy.feature_ro_compat = g->feature_ro_compat;
    copy.feature_incompat &= ~FEATURE_INCOMPAT_AT_FIRST_USE;
    copy.feature_incompat |= g->feature_incompat & FEATURE_INCOMPAT_AT_FIRST_USE;
    struct superblock_disk found, wanted;
    format_superblock_encode(&found, &copy, block);
    format_superblock_encode(&wanted, g, block);
    return memcmp(&found, &wanted, sizeof(found)) == 0;
}

int spread_copy_write(struct block_device *device, struct scheduler *scheduler,
                      const struct geometry *g, uint64_t version, uint32_t ag)
{
    CLEANUP_FREE struct superblock_disk *disk = block_buffer_new(BLOCK_BYTES);
    uint64_t block = spread_copy_block(g, ag);
    format_superblock_encode(disk, g, block);
    disk->header.owner = le64_make(SPREAD_COPY_OWNER);
    format_block_seal(disk, version);
    return block_device_write(device, scheduler, block * BLOCK_BYTES, disk, BLOCK_BYTES);
}

// --- a volume that nobody uses -----------------------------------------------------------------

static bool read_verified(struct block_device *device, const struct block_expectation *expected,
                          void *bytes)
{
    return block_device_read(device, NULL, expected->address * BLOCK_BYTES, bytes, BLOCK_BYTES) ==
               0 &&
           format_block_verify(bytes, expected) == 0;
}

static bool holds_copy(struct block_device *device, const struct geometry *g, uint32_t ag)
{
    CLEANUP_FREE void *bytes = block_buffer_new(BLOCK_BYTES);
    const struct block_expectation copy = {g->format_id, spread_copy_block(g, ag),
                                           SPREAD_COPY_OWNER, BLOCK_TYPE_SUPERBLOCK};
    return read_verified(device, &copy, bytes);
}

// False also if the map or the header is damaged.
static bool place_is_unused(struct block_device *device, const struct geometry *g, uint32_t ag)
{
    CLEANUP_FREE void *bytes = block_buffer_new(BLOCK_BYTES);
    const struct ag_map_disk *map = bytes;
    uint32_t bit = ag % AG_MAP_BITS_PER_BLOCK;
    const struct block_expectation map_block = {
        g->format_id, FORMAT_AG_MAP_BLOCK + ag / AG_MAP_BITS_PER_BLOCK, 0, BLOCK_TYPE_AG_MAP};
    const struct block_expectation header = {g->format_id, geometry_ag_first_block(g, ag), ag,
                                             BLOCK_TYPE_AG_HEADER};
    if (!read_verified(device, &map_block, bytes))
        return false;
    if ((map->bits[bit / 8] >> (bit % 8) & 1) == 0)
        return true;
    return read_verified(device, &header, bytes) && spread_copy_is_reserved(g, ag, bytes);
}

int spread_copies_update_unmounted(struct block_device *device, bool is_clean)
{
    struct format_superblock_finding found;
    int result = format_superblock_find(device, NULL, &found);
    if (result != 0)
        return result;
    const struct format_superblock_place *first = &found.places[found.chosen];
    const struct geometry *g = &first->geometry;
    if ((g->feature_compat & FEATURE_COMPAT_SPREAD_COPIES) == 0)
        return 0;
    int count = 0;
    for (uint32_t ag = 0; ag < g->ag_count && result == 0; ag = spread_copy_next_group(ag)) {
        if (!(is_clean ? place_is_unused(device, g, ag) : holds_copy(device, g, ag)))
            continue;
        result = spread_copy_write(device, NULL, g, first->version, ag);
        count++;
    }
    if (result == 0)
        result = block_device_flush(device, NULL);
    return result != 0 ? result : count;
}
