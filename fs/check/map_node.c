// SPDX-License-Identifier: Apache-2.0
#include "fs/check/map_node.h"

#include "base/error.h"
#include "fs/check/block_reader.h"
#include "fs/check/check.h"

uint64_t map_key_position(struct format_key key)
{
    if (key.kind < ITEM_EXTENT)
        return 0;
    if (key.kind > ITEM_EXTENT || key.major >= FORMAT_FILE_BLOCKS_END)
        return FORMAT_FILE_BLOCKS_END;
    return key.major + (key.minor != 0);
}

static uint64_t position_at(const struct format_node *node, unsigned index)
{
    return map_key_position(format_node_item(node, index).key);
}

struct map_place map_place_of_child(const struct map_place *parent, const struct format_node *node,
                                    unsigned index)
{
    uint64_t pointer = format_node_child(node, index);
    uint64_t marks = parent->marks | (pointer & MAP_CHILD_MARKS);
    return (struct map_place){
        .block = pointer & ~MAP_CHILD_MARKS,
        .marks = marks != 0 ? marks | MAP_CHILD_SHARED : 0,
        .level = node->level - 1,
        .key = format_node_item(node, index).key,
        .low = position_at(node, index),
        .end = index + 1 < node->item_count ? position_at(node, index + 1) : parent->end,
    };
}

struct subtree map_node_subtree(uint64_t block, const struct format_node *node)
{
    bool has_keys = node->item_count > 0;
    return (struct subtree){
        .block = block & (FORMAT_BLOCK_COUNT_MAX - 1),
        .key_first = has_keys ? position_at(node, 0) : UINT64_MAX,
        .key_end = has_keys ? position_at(node, node->item_count - 1u) + 1 : 0,
        .written_first = UINT64_MAX,
        .level = node->level & 0xfu,
        .first_kind = (has_keys ? format_node_item(node, 0).key.kind : 0u) & 0xfu,
    };
}

static const char *misplaced(const struct subtree *subtree, const struct map_place *place)
{
    if (place->level != MAP_LEVEL_ANY && subtree->level != place->level)
        return "a tree node has the wrong level";
    if (subtree->key_end == 0)
        return "a tree node is empty";
    if (subtree->first_kind < place->key.kind || subtree->key_first < place->low ||
        subtree->key_end > place->end)
        return "a tree node has keys outside its range";
    return NULL;
}

const struct subtree *map_place_find_known(const struct check *check, const struct map_place *place,
                                           uint64_t extents_end)
{
    if (check->online != NULL && check->space.is_off) // a fault is being confirmed (rule 46)
        return NULL;
    const struct subtree *known =
        place->marks != 0 ? subtree_cache_find(&check->subtrees, place->block) : NULL;
    if (known == NULL || misplaced(known, place) != NULL || known->written_first < extents_end)
        return NULL;
    return known->has_unwritten && (place->marks & MAP_CHILD_CLONED) == 0 ? NULL : known;
}

const char *map_node_read(struct check *check, uint64_t inode, const struct map_place *place,
                          struct tree_block_disk *disk, struct format_node *node)
{
    const char *reason = NULL;
    if (!geometry_is_data_range(&check->geometry, place->block, 1))
        return "a tree pointer is outside the allocation groups";
    int result =
        block_reader_read_verified(check->reader, BLOCK_TYPE_TREE_NODE, place->block,
                                   place->marks != 0 ? BLOCK_READER_ANY_OWNER : inode, disk);
    if (result < 0)
        return error_text(result);
    if (format_node_open(node, disk->area, sizeof(disk->area), &reason) < 0)
        return reason;
    struct subtree alone = map_node_subtree(place->block, node);
    return misplaced(&alone, place);
}
