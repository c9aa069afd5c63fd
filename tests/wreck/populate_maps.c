// SPDX-License-Identifier: Apache-2.0
#include "tests/wreck/populate_maps.h"

#include <sys/stat.h>

#include "fs/format/format_map.h"

struct maps {
    struct populator *p;
    uint64_t base;
    struct tree_build_items items; // of the next node
};

static void add_child(struct maps *maps, unsigned first_leaf, unsigned child, uint64_t marks)
{
    struct format_key key = {.kind = first_leaf == 0 ? ITEM_INLINE : ITEM_EXTENT,
                             .major = first_leaf * MAPS_LEAF_SPAN};
    le64_t pointer = le64_make((maps->base + child) | marks);
    tree_build_items_add(&maps->items, &key, &pointer, sizeof(pointer));
}

static void add_extent(struct maps *maps, unsigned leaf, unsigned skip, uint32_t count,
                       uint32_t flags)
{
    struct format_key key = {.kind = ITEM_EXTENT, .major = leaf * MAPS_LEAF_SPAN + skip};
    struct extent_disk extent = {le64_make(maps->base + MAPS_DATA + leaf * MAPS_LEAF_BLOCKS + skip),
                                 le32_make(count), le32_make(flags)};
    tree_build_items_add(&maps->items, &key, &extent, sizeof(extent));
}

static void fill(struct maps *maps, void *area, size_t area_bytes, uint8_t level)
{
    struct tree_build build = {.root = area, .root_bytes = area_bytes};
    tree_build_from_level(&build, &maps->items, level);
    tree_build_items_deinit(&maps->items);
}

static void put_node(struct maps *maps, unsigned which, uint8_t level)
{
    struct tree_block_disk *disk =
        image_block_new(maps->p->image, BLOCK_TYPE_TREE_NODE, maps->base + which, maps->base);
    fill(maps, disk->area, sizeof(disk->area), level);
    image_seal(maps->p->image, maps->base + which);
}

static void put_nodes(struct maps *maps)
{
    for (unsigned leaf = 0; leaf < MAPS_LEAVES; leaf++) {
        add_extent(maps, leaf, 0, 2, 0);
        add_extent(maps, leaf, 2, 1, EXTENT_UNWRITTEN);
        put_node(maps, MAPS_LEAF + leaf, 0);
    }
    for (unsigned leaf = 0; leaf < 4; leaf += 2) {
        add_child(maps, leaf, MAPS_LEAF + leaf, 0);
        add_child(maps, leaf + 1, MAPS_LEAF + leaf + 1, 0);
        put_node(maps, leaf == 0 ? MAPS_LEFT : MAPS_RIGHT, 1);
    }
    for (unsigned leaf = 2; leaf < MAPS_LEAVES; leaf++)
        add_child(maps, leaf, MAPS_LEAF + leaf, leaf < 4 ? MAP_CHILD_SHARED : 0);
    put_node(maps, MAPS_OWN_RIGHT, 1);
    add_child(maps, 0, MAPS_LEFT, 0);
    add_child(maps, 2, MAPS_RIGHT, 0);
    put_node(maps, MAPS_TOP, 2);
    add_child(maps, 0, MAPS_LEFT, MAP_CHILD_SHARED);
    add_child(maps, 2, MAPS_OWN_RIGHT, 0);
    put_node(maps, MAPS_OWN_TOP, 2);
}

static void put_inode(struct maps *maps, unsigned which)
{
    uint64_t number = maps->base + which;
    bool is_disk = which == MAPS_DISK;
    struct inode_disk *disk = image_block_new(maps->p->image, BLOCK_TYPE_INODE, number, number);
    struct debt_disk debt = {le64_make(maps->base + MAPS_RIGHT), le64_make(1),
                             le64_make(FORMAT_FILE_PAST_BLOCK)};
    disk->generation = le64_make(++maps->p->inode_generation);
    disk->size = le64_make(MAPS_LEAVES * MAPS_LEAF_SPAN * BLOCK_BYTES);
    disk->mode = le32_make(S_IFREG | 0600);
    disk->link_count = le32_make(1);
    disk->flags = le32_make(INODE_FLAG_MAP_TREE);
    disk->block_count = le64_make(is_disk ? 3 + 5 * (1 + 3) : 3 + 4 * (1 + 2));
    disk->counted_end = le64_make(is_disk ? 2 * MAPS_LEAF_SPAN : FORMAT_FILE_SPARE_BLOCK);
    disk->unwritten_blocks = le64_make(is_disk ? 2 : 0);
    add_child(maps, 0, is_disk ? MAPS_OWN_TOP : MAPS_TOP, is_disk ? 0 : MAP_CHILD_MARKS);
    fill(maps, disk->map_root, sizeof(disk->map_root), 3);
    if (is_disk)
        tree_build_items_add(&maps->items, &(struct format_key){.kind = ITEM_DEBT, .major = 1},
                             &debt, sizeof(debt));
    fill(maps, disk->root, sizeof(disk->root), 0);
    image_seal(maps->p->image, number);
}

static void add_two_owners(struct tree_build_items *references, uint64_t block, uint64_t count)
{
    struct format_key key = {.kind = ITEM_REFERENCE, .major = block};
    struct reference_disk value = {le64_make(count), le64_make(2)};
    tree_build_items_add(references, &key, &value, sizeof(value));
}

uint64_t populate_maps(struct populator *p, struct tree_build_items *references)
{
    struct maps maps = {.p = p, .base = populator_take_blocks(p, MAPS_END)};
    put_nodes(&maps);
    for (unsigned i = 0; i < MAPS_FILES; i++)
        put_inode(&maps, i);
    add_two_owners(references, maps.base + MAPS_TOP, 3); // and LEFT and RIGHT
    add_two_owners(references, maps.base + MAPS_LEAF + 2, 1);
    return maps.base;
}
