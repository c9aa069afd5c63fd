// SPDX-License-Identifier: Apache-2.0
// What the files of this folder share: nodes of blocks, and paths. A path is a
// cursor: the nodes from the root to a leaf and the slot taken in each.
#pragma once

#include "fs/tree/tree.h"
#include "fs/tree/tree_node.h"
#include "fs/tree/tree_share.h"

// In cache_block.verified. The root of a tree that shares nodes is the second one in its block.
enum { TREE_VERIFIED = 1u << 0, TREE_SECOND_ROOT_VERIFIED = 1u << 2 };

// Lower than any key in use, a valid key on disk: the key of a tree's leftmost slots.
#define TREE_KEY_LEAST TREE_KEY(ITEM_INLINE, 0, 0)

// The node area in a block of the tree: embedded in the root's, behind the header in others.
struct tree_node tree_block_node(const struct tree *tree, const struct cache_block *block);

static inline struct tree_node tree_path_node(const struct tree_cursor *path, unsigned depth)
{
    return tree_block_node(path->tree, path->path[depth].block);
}

// The marks that hold for the child at `index` of the node at `depth`.
static inline uint64_t tree_child_marks(const struct tree_cursor *path, unsigned depth,
                                        unsigned index)
{
    if (path->tree->sharing == NULL)
        return 0;
    return path->path[depth].marks |
           (tree_node_child(tree_path_node(path, depth), index) & MAP_CHILD_MARKS);
}

// Logs what is wrong with a block of the tree. -ERROR_CORRUPT_TREE.
int tree_corrupt(const struct tree *tree, const struct cache_block *block, const char *reason);
// Verifies the root's area if nobody did yet. 0 or -ERROR_CORRUPT_TREE.
int tree_verify_root(struct tree *tree);
// The child at `index` of the node at `depth` of the path, referenced and verified: one level
// below, not empty, its keys between the path's bounds.
int tree_read_child(struct tree_cursor *path, unsigned depth, unsigned index,
                    struct cache_block **child);
// Takes the path from the root to the leaf where `key` belongs. In the leaf the index is that of
// the last item not above `key`, `*is_before` says that there is none (and the index is 0).
int tree_path_descend(struct tree_cursor *path, struct tree_key key, bool *is_before);
// Whether `key` belongs in the leaf of the path by the keys of the nodes above it.
bool tree_path_covers(const struct tree_cursor *path, struct tree_key key);
// The path becomes the root alone; gets the child at `index` of its last node; keeps `depth` nodes.
int tree_path_start(struct tree_cursor *path);
int tree_path_push(struct tree_cursor *path, unsigned index);
void tree_path_truncate(struct tree_cursor *path, unsigned depth);

// An empty node at `address`, or in a new block; referenced.
int tree_node_create(struct tree *tree, struct journal_handle *handle, uint64_t address,
                     unsigned level, struct cache_block **block);
int tree_node_new(struct tree *tree, struct journal_handle *handle, unsigned level,
                  struct cache_block **block);
// Takes the slot at `index` out of the inner node at `depth`. The child's block is the caller's.
int tree_path_unlink(struct tree_cursor *path, struct journal_handle *handle, unsigned depth,
                     unsigned index);
// Replaces the shared nodes of the path to `key` by copies, and positions it as tree_path_descend
// does. The leaf may then be empty. Does nothing if there are none.
int tree_path_own(struct tree_cursor *path, struct journal_handle *handle, struct tree_key key,
                  bool *is_before);
