// SPDX-License-Identifier: Apache-2.0
// Histories in which groups, margins and the whole volume run out (rules 86 to 89). One seed is one
// history: a drawn geometry, one to three nodes, and one disk with snapshots.
//
//   the disk fills its groups ─► [ writes, discards, snapshots and their deletion
//                                  ─► another file takes all free blocks, down to a drawn margin
//                                  ─► more of the same, other nodes look, or the worker dies
//                                  ─► the other file goes ]* ─► fsck ─► damage, repair, fsck
//
// The model knows the contents of every block, and for each operation whether it may lack space.
// Any other error fails the history.
//
//   space_history.c  the course of a history      space_model.c  the disk, its snapshots, and
//   space_filler.c   the file that takes it all                  operations on them
//   space_cut.c      power cuts in between        space_older.c  a node of an older release
#pragma once

#include <stdbool.h>
#include <stdint.h>
#include <stdio.h>

enum { SPACE_FAILURE_BYTES = 512 };

// What happened, so that a run can show that it has tested something.
struct space_tally {
    uint64_t operations;
    uint64_t refusals;    // for lack of space, as the model allowed
    uint64_t full_writes; // to a full volume, that had to succeed
    uint64_t full_frees;  // deletions and discards, likewise
    uint64_t old_node_refusals;
    uint64_t worker_deaths;
    uint64_t cuts, repairs;
};

// True if it failed. `trace` may be NULL.
bool space_history_run(uint64_t seed, FILE *trace, struct space_tally *tally,
                       char failure[SPACE_FAILURE_BYTES]);
