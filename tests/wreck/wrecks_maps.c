// SPDX-License-Identifier: Apache-2.0
// Wrecks of shared extent maps (tests/wreck/populate_maps.h), and what their repair may lose.
#include <string.h>

#include "fs/format/format_map.h"
#include "tests/wreck/populate_maps.h"
#include "tests/wreck/wreck_parts.h"
#include "tests/wreck/wrecks.h"

// Of the first child, which is returned.
static uint64_t set_marks(struct image *image, struct image_node node, uint64_t marks)
{
    le64_t pointer;
    memcpy(&pointer, image_value(&node, 0), sizeof(pointer));
    uint64_t child = le64_get(pointer) & ~MAP_CHILD_MARKS;
    pointer = le64_make(child | marks);
    memcpy(image_value(&node, 0), &pointer, sizeof(pointer));
    image_seal(image, node.block);
    return child;
}

static uint64_t set_debt(struct image *image, const struct places *places, const char *field,
                         uint64_t value)
{
    struct image_node root = wreck_root_of(image, places->disk);
    image_value_set(image, &root, 0, "debt", field, value);
    return places->disk;
}

static uint64_t maps_unsaid(struct image *image, const struct places *places)
{
    uint64_t blocks[FORMAT_SUPERBLOCK_COUNT];
    (void)places;
    geometry_superblock_blocks(&image->g, blocks);
    for (unsigned i = 0; i < FORMAT_SUPERBLOCK_COUNT; i++)
        image_set(image, blocks[i], "feature_incompat",
                  image->g.feature_incompat & ~(uint64_t)FEATURE_INCOMPAT_SHARED_MAPS);
    return FORMAT_SUPERBLOCK_BLOCK;
}

static uint64_t shared_leaf(struct image *image, const struct places *places)
{
    return wreck_spoil(image, places->disk + MAPS_LEAF);
}

static uint64_t shared_inner_node(struct image *image, const struct places *places)
{
    return wreck_spoil(image, places->disk + MAPS_LEFT);
}

static uint64_t own_top(struct image *image, const struct places *places)
{
    return wreck_spoil(image, places->disk + MAPS_OWN_TOP);
}

static uint64_t own_inner_node(struct image *image, const struct places *places)
{
    return wreck_spoil(image, places->disk + MAPS_OWN_RIGHT);
}

static uint64_t snapshot_unmarked(struct image *image, const struct places *places)
{
    return set_marks(image, image_node_of(image, places->disk + MAPS_SNAPSHOT, "map_root"), 0);
}

static uint64_t disk_unmarked(struct image *image, const struct places *places)
{
    return set_marks(image, image_node_of(image, places->disk + MAPS_OWN_TOP, "area"), 0);
}

static uint64_t only_cloned(struct image *image, const struct places *places)
{
    return set_marks(image, image_node_of(image, places->disk + MAPS_SNAPSHOT, "map_root"),
                     MAP_CHILD_CLONED);
}

static uint64_t unwritten_twice(struct image *image, const struct places *places)
{
    set_marks(image, image_node_of(image, places->disk + MAPS_SNAPSHOT, "map_root"),
              MAP_CHILD_SHARED);
    image_set(image, places->disk + MAPS_SNAPSHOT, "unwritten_blocks", 4);
    image_set(image, places->disk + MAPS_SNAPSHOT, "block_count",
              image_get(image, places->disk + MAPS_SNAPSHOT, "block_count") + 4);
    return places->disk + MAPS_DATA + 2;
}

static uint64_t data_on_nodes(struct image *image, const struct places *places)
{
    struct image_node leaf = image_node_of(image, places->disk + MAPS_LEAF, "area");
    image_value_set(image, &leaf, 0, "extent", "start_block", places->disk + MAPS_LEAF + 2);
    return places->disk + MAPS_LEAF + 2;
}

static uint64_t overpaid(struct image *image, const struct places *places)
{
    return set_debt(image, places, "paid_blocks", 3);
}

static uint64_t debt_without_copy(struct image *image, const struct places *places)
{
    set_debt(image, places, "node", places->disk + MAPS_LEAF + 1);
    return places->disk + MAPS_DATA + MAPS_LEAF_BLOCKS + 1;
}

static uint64_t payment_forgotten(struct image *image, const struct places *places)
{
    set_debt(image, places, "paid_blocks", 0);
    return places->disk + MAPS_LEAF + 2;
}

static uint64_t unwritten_count(struct image *image, const struct places *places)
{
    image_set(image, places->disk, "unwritten_blocks", MAPS_LEAVES);
    return places->disk;
}

static uint64_t snapshot_block_count(struct image *image, const struct places *places)
{
    image_set(image, places->disk + MAPS_SNAPSHOT + 1, "block_count", 1);
    return places->disk + MAPS_SNAPSHOT + 1;
}

static uint64_t flag_lost(struct image *image, const struct places *places)
{
    image_set(image, places->disk, "flags", 0);
    return places->disk;
}

static uint64_t truncate_under_way(struct image *image, const struct places *places)
{
    image_set(image, places->disk, "flags", INODE_FLAG_MAP_TREE | INODE_FLAG_ORPHAN);
    image_set(image, places->disk, "size", 3 * MAPS_LEAF_SPAN * BLOCK_BYTES);
    return places->disk;
}

const struct wreck wrecks_maps[] = {
    {"MAPS_UNSAID", maps_unsaid},
    {"MAP_NODE", shared_leaf},
    {"MAP_NODE", shared_inner_node},
    {"MAP_NODE", own_top},
    {"MAP_NODE", own_inner_node},
    {"MAP_NODE", snapshot_unmarked},
    {"MAP_MARK", disk_unmarked},
    {"MAP_MARK", only_cloned},
    {"USED_TWICE", unwritten_twice},
    {"USED_TWICE", data_on_nodes},
    {"MAP_DEBT", overpaid},
    {"MAP_DEBT", debt_without_copy},
    {"REFERENCE_COUNT", payment_forgotten},
    {"UNWRITTEN_COUNT", unwritten_count},
    {"BLOCK_COUNT", snapshot_block_count},
    {"INODE_FIELDS", flag_lost},
    {"ORPHAN_UNLISTED", truncate_under_way},
    {NULL, NULL},
};

// --- after the repair --------------------------------------------------------------------------

// A bit for each leaf as it was populated.
struct kept {
    unsigned data, nodes;
};

static void find_kept(const struct image *image, uint64_t base, struct image_node at,
                      struct kept *kept)
{
    struct format_node node;
    if (format_node_open(&node, at.area, at.area_bytes, NULL) != 0)
        return;
    for (unsigned i = 0; i < node.item_count; i++) {
        struct format_item item = format_node_item(&node, i);
        struct format_extent extent;
        uint64_t leaf = item.key.major / MAPS_LEAF_SPAN;
        if (node.level > 0) {
            uint64_t child = format_node_child(&node, i) & ~MAP_CHILD_MARKS;
            find_kept(image, base, image_node_of(image, child, "area"), kept);
        } else if (format_extent_decode(&item, &image->g, &extent, NULL) == 0 &&
                   extent.block_count == 2 &&
                   extent.start_block == base + MAPS_DATA + leaf * MAPS_LEAF_BLOCKS) {
            kept->data |= 1u << leaf;
            kept->nodes |= at.block == base + MAPS_LEAF + leaf ? 1u << leaf : 0;
        }
    }
}

const char *wrecks_maps_judge(const struct wreck *wreck, const struct image *image,
                              const struct places *places)
{
    for (unsigned file = 0; file < MAPS_FILES; file++) {
        struct kept kept = {0, 0};
        unsigned wanted = file != MAPS_DISK                       ? 0xf
                          : wreck->break_it == truncate_under_way ? 0x7
                                                                  : 0x1f;
        if (wreck->break_it == shared_leaf || wreck->break_it == data_on_nodes)
            wanted &= ~1u;
        find_kept(image, places->disk, image_node_of(image, places->disk + file, "map_root"),
                  &kept);
        if (kept.data != wanted)
            return "a file with a map tree has the wrong data";
        if (kept.nodes != wanted && wreck->break_it != unwritten_twice)
            return "a sound leaf of a map tree was copied";
    }
    return NULL;
}
