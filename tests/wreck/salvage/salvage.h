// SPDX-License-Identifier: Apache-2.0
// salvage-sim: what fsck.lunfs saves of files whose trees are damaged (rule 131). One seed is one
// volume, which the file system itself has aged, and many trials on copies of it. A trial destroys
// a run of 2 to 256 adjacent blocks, or some inner nodes, and repairs the copy.
//
// The least possible loss is what the destroyed leaves and inodes have mapped. No file may end up
// with a block that it did not have there, and the list of losses must have all that it has lost.
//
//   salvage_volume.c  the volumes      salvage_map.c  a reader of trees      salvage_sim.c  trials
#pragma once

#include "fs/format/format_decode.h"
#include "tests/sim/maps/maps_world.h"

enum salvage_kind {
    SALVAGE_PLAIN,     // two disks without snapshots, in the place of deleted ones
    SALVAGE_SNAPSHOTS, // one or two disks, which were written between their snapshots
    SALVAGE_ANY,       // a history of tests/sim/maps: clones of clones, reverts, discards, debts
    SALVAGE_KINDS,
};

// Leaves the volume unmounted in w->lun, and the inode numbers in w->files. With SALVAGE_SNAPSHOTS
// it returns the inode of a directory that has nothing to do with the disks, otherwise 0.
uint64_t salvage_volume_make(struct maps_world *w, enum salvage_kind kind);

struct salvage_node {
    uint64_t block;
    int level;
};

// One file, as a reader without any code of the checker's sees it.
struct salvage_map {
    uint64_t *blocks; // for each file block, where it is written; 0: it reads as zeros
    uint64_t *leaves; // ... and the block that says so
    struct salvage_node *nodes;
    size_t node_count;
};

// The file's trees must be sound.
void salvage_map_read(struct salvage_map *map, const struct sim_disk *lun, uint64_t inode,
                      uint64_t block_count);
void salvage_map_deinit(struct salvage_map *map);
