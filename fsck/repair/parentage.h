// SPDX-License-Identifier: Apache-2.0
// Decides which loose nodes were below which lost node (rule 131). A node names the inode that
// wrote it, but a disk and its snapshots have different versions of a range from the same writer.
// So a node is given to a lost node only if the counts leave no other choice:
//
//   by its ways    A node with n ways through lost nodes is below n of them. If no more than n
//                  can have it, all of those do.
//   by its place   A lost node has one version of each range. What overlaps a node that it is
//                  known to have is not below it.
//   by its blocks  A file has a leaf if its block count cannot be reached without it, even with
//                  all other candidates and all that was destroyed.
//
// Files whose inodes are destroyed may have nodes too. A writer's leaves are taken to be in its own
// family as far as the counts allow. A namesake tells the family of a destroyed inode, and one
// without a namesake may be of any.
//
// The memory is linear in the nodes and their ways, and the time in the pairs of lost and loose
// nodes.
#pragma once

#include "fsck/repair/loose_nodes.h"

struct lost_node;

// A lost inner node, with what was below it.
struct lost_parent {
    size_t node;                   // in the loose nodes
    const struct lost_node *first; // one of the entries in check->lost_nodes
    size_t *children; // the topmost nodes that it has, by key; of any lower level, and maybe lost
    size_t child_count;
};

struct parentage {
    struct lost_parent *parents;
    size_t count;
    // No fewer than the destroyed leaves, with their written blocks, and the destroyed inner nodes
    // to which no pointer is left. UINT64_MAX: unknown.
    uint64_t unexplained_blocks;
    bool assumes_families; // a lost node was denied a leaf only because it is another family's
    struct puzzle *puzzle;
};

void parentage_decide(struct parentage *parentage, struct check *check,
                      const struct loose_nodes *nodes);
void parentage_deinit(struct parentage *parentage);
// Whether that loose node is a leaf which the parent may have had besides its children.
bool parentage_is_in_doubt(const struct parentage *parentage, const struct lost_parent *parent,
                           size_t index);
// The leaves have a written file block in common. Whether each file that may have one of them does.
bool parentage_all_have_one(const struct parentage *parentage, const size_t *leaves, size_t count);

// What the node alone adds to the block count that `lost` says is missing.
uint64_t parentage_weight(const struct lost_node *lost, const struct loose_node *node);
