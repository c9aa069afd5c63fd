// SPDX-License-Identifier: Apache-2.0
// The nodes of inodes' trees that cannot be read, with what the way to each says of it. The repair
// reconnects what was below them (fsck/repair/reconnect.c).
#pragma once

#include <stddef.h>

#include "fs/check/map_node.h"

enum lost_tree { LOST_IN_OWN_TREE, LOST_IN_MAP, LOST_IN_DEBT };

// Once for each inode that has the node.
struct lost_node {
    uint64_t inode;
    struct map_place place;
    enum lost_tree tree;
    // Where the file's next extent or lost node begins. The node's last extent may have reached
    // that far. UINT64_MAX: there is none.
    uint64_t next_block;
    bool is_new_pointer;    // no other entry stands for this pointer
    uint64_t parent_writer; // the owner in the header of the block with the pointer
    // Of a shared node: a version that no leaf below it exceeds. Otherwise 0.
    uint64_t shared_version;
    // How much of the inode's block count is in nodes and extents that were not reached. Of a map
    // tree, the unwritten extents that the inode has counted are left out. UINT64_MAX: unknown.
    uint64_t missing_blocks;
    uint64_t missing_unwritten; // those that are left out
    bool misses_unwritten;      // `missing_blocks` may include unwritten extents
};

struct lost_nodes {
    struct lost_node *all; // those of one inode are together
    size_t count;
    uint64_t newest_version; // of the inodes with map trees, and of the nodes of those trees
};

// Does nothing in a scrub, or if the tree is looked at for a second time.
void lost_nodes_add(struct check *check, const struct lost_node *node);
// The walk of the inode's tree has come to an extent that begins at this file block.
void lost_nodes_pass(struct lost_nodes *lost, uint64_t inode, uint64_t file_block);
