// SPDX-License-Identifier: Apache-2.0
#include "fs/structures/extent_leaf.h"

#include "fs/structures/extent_map.h"
#include "fs/tree/tree_path.h"

// An inode's own tree has other items before and behind the extents.
static uint64_t block_of(struct tree_key key)
{
    if (key.kind == ITEM_EXTENT)
        return key.major;
    return key.kind < ITEM_EXTENT ? 0 : EXTENT_FILE_BLOCKS;
}

int extent_leaf_find(struct inode *inode, uint64_t file_block, struct extent_leaf *leaf)
{
    TREE_CURSOR(path, inode_has_map_tree(inode) ? &inode->map : &inode->tree);
    bool is_before;
    *leaf = (struct extent_leaf){.leaf_count = 1};
    int result = tree_path_descend(&path, TREE_KEY(ITEM_EXTENT, file_block, 0), &is_before);
    if (result != 0)
        return result;
    for (unsigned depth = 0; depth + 1 < path.depth; depth++)
        leaf->leaf_count *= tree_node_count(tree_path_node(&path, depth));
    struct tree_node node = tree_path_node(&path, path.depth - 1);
    unsigned count = tree_node_count(node);
    if (count > 0) {
        leaf->first_block = block_of(tree_node_key(node, 0));
        leaf->last_block = block_of(tree_node_key(node, count - 1));
    }
    return 0;
}
