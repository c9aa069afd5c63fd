// SPDX-License-Identifier: Apache-2.0
// The nodes of inodes' trees that have lost a parent, with all that is below them (rule 131).
//
// Such a node has fewer owners than its group has recorded. A freed node is therefore never among
// them, unless its block has become an unwritten extent that a lost leaf maps. It is then found
// out by what it points to: blocks that are free or have all their owners.
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "fs/check/compact/block_set.h"
#include "fs/format/format_decode.h"

struct check;

struct loose_node {
    uint64_t block;
    uint64_t writer, version; // from its header
    int level;
    struct format_key key;       // its first
    uint64_t key_first, key_end; // file blocks. Of a lost node, the range that its parents give it
    uint64_t data_first, data_end; // of a leaf: the file blocks around its written extents
    uint64_t written_blocks, unwritten_blocks; // in its own extents
    size_t first_child;                        // in `children`
    unsigned child_count;
    size_t first_extent; // in `extents`
    unsigned extent_count;
    unsigned __int128 follows_loss; // bit i: a destroyed child is left out before child i
    // How many ways lead to it through lost nodes, at least. Each is in the tree of another file.
    uint64_t way_count;
    bool is_lost;         // it cannot be read; only a pointer tells of it
    bool is_reached;      // a file still has it
    bool is_rejected;     // it is stale, or of no use
    bool has_other_items; // than extents of the file proper
    bool has_lost_copy;   // one of its written blocks has an owner in a destroyed leaf
};

struct loose_nodes {
    struct loose_node *all; // by level, then by key_first: children come before their parents
    size_t count;
    size_t *children; // indexes in `all`
    struct format_extent *extents;
    struct block_set destroyed; // the lost ones
    // owner_balance_unexplained, without these nodes and their written extents
    uint64_t unexplained_blocks;
};

// After the passes. Every node in check->lost_nodes that is really lost is among them.
void loose_nodes_find(struct loose_nodes *nodes, struct check *check);
void loose_nodes_deinit(struct loose_nodes *nodes);

static inline size_t loose_child(const struct loose_nodes *nodes, const struct loose_node *node,
                                 unsigned index)
{
    return nodes->children[node->first_child + index];
}
