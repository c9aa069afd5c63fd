// SPDX-License-Identifier: Apache-2.0
// The shape of an extent map around one block, for readers that must not walk all of it.
#pragma once

#include <stdint.h>

struct inode;

struct extent_leaf {
    uint64_t first_block, last_block; // where its first and last extents begin
    uint64_t leaf_count;              // of the map, if all nodes were as full as those above this
};

// The leaf in which `file_block` would be looked up. Reads only the path to it. LOCK_INODE is held.
// 0 or an error of reading the map. Waits.
int extent_leaf_find(struct inode *inode, uint64_t file_block, struct extent_leaf *leaf);
