// SPDX-License-Identifier: Apache-2.0
#include <stdlib.h>
#include <string.h>

#include "base/check.h"
#include "base/memory.h"
#include "fs/format/format_map.h"
#include "tests/wreck/salvage/salvage.h"

struct reader {
    struct salvage_map *map;
    const struct sim_disk *lun;
    uint64_t block_count;
};

static void read_extent(const struct reader *reader, uint64_t leaf, const struct format_item *item)
{
    struct extent_disk extent;
    if (item->key.kind != ITEM_EXTENT || item->key.major >= FORMAT_FILE_SPARE_BLOCK)
        return;
    memcpy(&extent, item->value, sizeof(extent));
    uint32_t count = le32_get(extent.flags) & EXTENT_UNWRITTEN ? 0 : le32_get(extent.block_count);
    CHECK(count == 0 || item->key.major + count <= reader->block_count);
    for (uint32_t i = 0; i < count; i++) {
        reader->map->blocks[item->key.major + i] = le64_get(extent.start_block) + i;
        reader->map->leaves[item->key.major + i] = leaf;
    }
}

static void read_node(const struct reader *reader, uint64_t block, const void *area, size_t bytes)
{
    struct salvage_map *map = reader->map;
    struct format_node node;
    CHECK(format_node_open(&node, area, bytes, NULL) == 0);
    for (unsigned i = 0; i < node.item_count; i++) {
        struct format_item item = format_node_item(&node, i);
        if (node.level == 0) {
            read_extent(reader, block, &item);
            continue;
        }
        struct tree_block_disk child;
        uint64_t address = format_node_child(&node, i) & ~MAP_CHILD_MARKS;
        map->nodes = memory_resize(map->nodes, map->node_count + 1, sizeof(*map->nodes));
        map->nodes[map->node_count++] = (struct salvage_node){address, node.level - 1};
        sim_disk_peek(reader->lun, address * BLOCK_BYTES, &child, sizeof(child));
        read_node(reader, address, child.area, sizeof(child.area));
    }
}

void salvage_map_read(struct salvage_map *map, const struct sim_disk *lun, uint64_t inode,
                      uint64_t block_count)
{
    const struct reader reader = {map, lun, block_count};
    struct inode_disk disk;
    *map = (struct salvage_map){.blocks = memory_new(block_count * sizeof(*map->blocks)),
                                .leaves = memory_new(block_count * sizeof(*map->leaves))};
    if (inode == 0)
        return;
    sim_disk_peek(lun, inode * BLOCK_BYTES, &disk, sizeof(disk));
    read_node(&reader, inode, disk.root, sizeof(disk.root));
    if (le32_get(disk.flags) & INODE_FLAG_MAP_TREE)
        read_node(&reader, inode, disk.map_root, sizeof(disk.map_root));
}

void salvage_map_deinit(struct salvage_map *map)
{
    free(map->blocks);
    free(map->leaves);
    free(map->nodes);
}
