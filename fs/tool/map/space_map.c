// SPDX-License-Identifier: Apache-2.0
#include "fs/tool/map/space_map.h"

#include <limits.h>
#include <sys/param.h>

#include "base/block/block_device.h"
#include "base/cleanup.h"
#include "base/error.h"
#include "fs/format/format_decode.h"

struct reading {
    struct space_map *map;
    struct block_device *device;
    const struct geometry *geometry;
    int device_error; // the first one
    uint32_t group;
    uint64_t begin, end; // of the group
    uint64_t next;       // extents ascend, so none may begin before this block
};

static bool read_block(struct reading *reading, uint64_t address, uint64_t owner,
                       enum block_type type, void *block)
{
    const struct block_expectation expected = {reading->geometry->format_id, address, owner, type};
    if (reading->device_error == 0)
        reading->device_error =
            block_device_read(reading->device, NULL, address * BLOCK_BYTES, block, BLOCK_BYTES);
    return reading->device_error == 0 && format_block_verify(block, &expected) == 0;
}

static struct space_region *region_of(const struct reading *reading, uint64_t block)
{
    return &reading->map
                ->regions[(block - reading->geometry->ag_base_block) >> reading->map->shift];
}

static void add_extent(const struct reading *reading, uint64_t block, uint64_t count, bool is_free)
{
    while (count > 0) {
        struct space_region *region = region_of(reading, block);
        uint64_t part = MIN(count, region->first_block + region->block_count - block);
        *(is_free ? &region->free_block_count : &region->shared_block_count) += part;
        block += part;
        count -= part;
    }
}

// --- trees ---------------------------------------------------------------------------------------

static bool add_item(struct reading *reading, const struct format_item *item, enum item_kind kind)
{
    uint64_t block = item->key.major, count = 0, references;
    if (item->key.kind != kind ||
        (kind == ITEM_FREE ? format_free_decode(item, &count, NULL)
                           : format_reference_decode(item, &count, &references, NULL)) != 0 ||
        block < reading->next || block >= reading->end || count > reading->end - block)
        return false;
    add_extent(reading, block, count, kind == ITEM_FREE);
    reading->next = block + count;
    return true;
}

// NOLINTNEXTLINE(misc-no-recursion): the level falls with each call
static bool add_node(struct reading *reading, const struct format_node *node, enum item_kind kind)
{
    CLEANUP_FREE struct tree_block_disk *block =
        node->level > 0 ? block_buffer_new(BLOCK_BYTES) : NULL;
    for (unsigned i = 0; i < node->item_count; i++) {
        struct format_item item = format_node_item(node, i);
        struct format_node child;
        if (node->level == 0) {
            if (!add_item(reading, &item, kind))
                return false;
            continue;
        }
        uint64_t address = format_node_child(node, i);
        if (!geometry_is_data_range(reading->geometry, address, 1) ||
            !read_block(reading, address, reading->group, BLOCK_TYPE_TREE_NODE, block) ||
            format_node_open(&child, block->area, sizeof(block->area), NULL) != 0 ||
            child.level + 1 != node->level || child.item_count == 0 ||
            !add_node(reading, &child, kind))
            return false;
    }
    return true;
}

static bool add_tree(struct reading *reading, const void *root, size_t bytes, enum item_kind kind)
{
    struct format_node node;
    reading->next = reading->begin;
    return format_node_open(&node, root, bytes, NULL) == 0 && add_node(reading, &node, kind);
}

// --- groups --------------------------------------------------------------------------------------

// For a group of several regions, if only its header is known.
static void spread_free(const struct reading *reading, uint64_t free_count)
{
    uint64_t left = reading->end - reading->begin;
    for (struct space_region *region = region_of(reading, reading->begin); left > 0; region++) {
        region->free_block_count = free_count * region->block_count / left;
        free_count -= region->free_block_count;
        left -= region->block_count;
    }
}

// False if its figures are estimates. A group without a valid header counts as used.
static bool add_used_group(struct reading *reading, struct ag_header_disk *disk)
{
    struct format_ag header;
    if (!read_block(reading, reading->begin, reading->group, BLOCK_TYPE_AG_HEADER, disk) ||
        format_ag_decode(disk, reading->geometry, reading->group, &header, NULL) != 0)
        return false;
    bool is_exact =
        add_tree(reading, disk->reference_root, sizeof(disk->reference_root), ITEM_REFERENCE);
    if (reading->map->shift >= reading->geometry->ag_block_shift) {
        region_of(reading, reading->begin)->free_block_count += header.free_block_count;
    } else if (!add_tree(reading, disk->free_root, sizeof(disk->free_root), ITEM_FREE)) {
        spread_free(reading, header.free_block_count);
        is_exact = false;
    }
    return is_exact;
}

static void add_group(struct reading *reading, bool is_initialized, struct ag_header_disk *disk)
{
    const struct geometry *geometry = reading->geometry;
    reading->begin = geometry_ag_first_block(geometry, reading->group);
    reading->end = reading->begin + geometry_ag_block_count(geometry, reading->group);
    uint64_t first_data = format_ag_first_data_block(geometry, reading->group);
    if (!is_initialized)
        add_extent(reading, first_data, reading->end - first_data, true);
    else if (!add_used_group(reading, disk))
        reading->map->inexact_group_count++;
}

// A region has a power of two of blocks, as a group has, so one always contains the other.
static void lay_out(struct space_map *map, const struct geometry *geometry)
{
    uint32_t last = geometry->ag_count - 1;
    uint64_t begin = geometry->ag_base_block;
    uint64_t end =
        geometry_ag_first_block(geometry, last) + geometry_ag_block_count(geometry, last);
    *map = (struct space_map){.count = 0};
    while ((end - begin - 1) >> map->shift >= SPACE_MAP_REGIONS_MAX)
        map->shift++;
    uint64_t step = UINT64_C(1) << map->shift;
    for (uint64_t block = begin; block < end; block += step)
        map->regions[map->count++] =
            (struct space_region){.first_block = block, .block_count = MIN(step, end - block)};
}

int space_map_read(struct space_map *map, struct block_device *device,
                   const struct geometry *geometry)
{
    CLEANUP_FREE struct ag_map_disk *initialized = block_buffer_new(BLOCK_BYTES);
    CLEANUP_FREE struct ag_header_disk *header = block_buffer_new(BLOCK_BYTES);
    struct reading reading = {.map = map, .device = device, .geometry = geometry};
    lay_out(map, geometry);
    for (; reading.group < geometry->ag_count && reading.device_error == 0; reading.group++) {
        uint32_t bit = reading.group % AG_MAP_BITS_PER_BLOCK;
        uint64_t address = FORMAT_AG_MAP_BLOCK + reading.group / AG_MAP_BITS_PER_BLOCK;
        if (bit == 0 && !read_block(&reading, address, 0, BLOCK_TYPE_AG_MAP, initialized))
            return reading.device_error != 0 ? reading.device_error : -ERROR_BLOCK_CONTENT;
        add_group(&reading, (initialized->bits[bit / CHAR_BIT] >> bit % CHAR_BIT & 1) != 0, header);
    }
    // The two trees of a group may be of different moments.
    for (struct space_region *region = map->regions; region < map->regions + map->count; region++)
        region->shared_block_count =
            MIN(region->shared_block_count, region->block_count - region->free_block_count);
    return reading.device_error;
}
