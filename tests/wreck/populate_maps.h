// SPDX-License-Identifier: Apache-2.0
// A disk and two snapshots of it, whose extent maps share nodes. Each leaf has a written extent of
// two blocks and an unwritten one of one block, which is the disk's.
//
//   snapshots ══► TOP ──┬──► LEFT ───► leaves 0, 1
//                       └──► RIGHT ──► leaves 2, 3
//   disk ──► OWN_TOP ───┬══► LEFT                          ══► marked as shared
//                       └──► OWN_RIGHT ══► leaves 2, 3
//                                    └───► leaf 4
//
// The disk has a debt for RIGHT, of which leaf 2 is paid.
#pragma once

#include "tests/wreck/populator.h"

enum { MAPS_FILES = 3, MAPS_LEAVES = 5, MAPS_LEAF_SPAN = 10, MAPS_LEAF_BLOCKS = 3 };

// Blocks, from the disk's inode on.
enum {
    MAPS_DISK,
    MAPS_SNAPSHOT,
    MAPS_TOP = MAPS_FILES,
    MAPS_LEFT,
    MAPS_RIGHT,
    MAPS_OWN_TOP,
    MAPS_OWN_RIGHT,
    MAPS_LEAF,
    MAPS_DATA = MAPS_LEAF + MAPS_LEAVES,
    MAPS_END = MAPS_DATA + MAPS_LEAVES * MAPS_LEAF_BLOCKS,
};

// Returns the disk's inode, and adds the reference counts to `references`.
uint64_t populate_maps(struct populator *p, struct tree_build_items *references);
