// SPDX-License-Identifier: Apache-2.0
// Group 0 of a volume that is being filled: its blocks are taken one after the other, trees are put
// there, and at the end its free space is written anew as what was not taken.
#pragma once

#include "fsck/repair/tree_build.h"
#include "tests/wreck/image.h"

struct populator {
    struct image *image;
    uint8_t *is_used; // per block of group 0
    uint64_t first, block_count;
    uint64_t next; // where to look for a free block
    uint64_t inode_generation;
    uint64_t node_owner; // of the tree being built
    uint64_t node_count;
};

void populator_open(struct populator *p, struct image *image);
void populator_close(struct populator *p);

// The first of `count` blocks in a row.
uint64_t populator_take_blocks(struct populator *p, uint64_t count);
// A gap that stays free, so that free space and files are fragmented.
void populator_leave_gap(struct populator *p);
// `node_count` is then how many blocks the tree has below its root.
void populator_build_tree(struct populator *p, uint64_t owner, void *root, size_t root_bytes,
                          const struct tree_build_items *items);
