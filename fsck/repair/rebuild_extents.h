// SPDX-License-Identifier: Apache-2.0
// What stays of a file's extents, which are taken in ascending order.
#pragma once

#include "fsck/repair/rebuild.h"
#include "fsck/repair/tree_build.h"

struct rebuild_extents {
    const struct rebuild_request *request;
    struct tree_build_items *items; // gets them, as a leaf that is not shared must have them
    uint64_t marks, released_end;   // in a map tree: of the leaf, and of the inode
    uint64_t end;                   // file block behind the last one that stays
    uint64_t block_count;           // that stay of the file proper
    uint64_t contested_count;       // extents with blocks that any file is about to lose
    bool is_changed;                // something was left out
};

void rebuild_extents_take(struct rebuild_extents *kept, const struct format_item *item);
