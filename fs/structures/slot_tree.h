// SPDX-License-Identifier: Apache-2.0
// A tree of items whose root stands in one of a slot's own blocks, beside other fields: the orphan
// list in the slot's state, the quota records in its bucket.
//
// The caller holds the lock that `where` names, EXCLUSIVE to change.
#pragma once

#include <stdint.h>

#include "fs/tree/tree.h"

struct allocator_reservation;
struct cache_identity;
struct volume;

struct slot_tree {
    struct tree tree;
    struct cache_block *block; // with the root
    struct tree_nodes nodes;
    struct allocator_reservation *space; // what changes allocate from and free to; the user sets it
};

// The root has `area_bytes` from `area_offset` on. It stays where it is until slot_tree_unload. 0
// or -ERROR_BLOCK_*. May wait.
int slot_tree_load(struct slot_tree *slot_tree, struct volume *volume,
                   const struct cache_identity *where, uint32_t area_offset, uint32_t area_bytes);
void slot_tree_unload(struct slot_tree *slot_tree);
