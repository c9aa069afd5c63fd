// SPDX-License-Identifier: Apache-2.0
// Histories of files that share their extent maps (rules 91 to 94). One seed is one history: one to
// three nodes, and a family of files with maps of up to three levels. Two clients write, discard,
// preallocate, truncate, clone and delete any of them, on any node.
//
// The model knows the contents of every block. After a power cut, which is made on a copy of the
// LUN, each file that was synced has them, and fsck finds every count right.
//
//   maps_history.c  the course of a history, and its checks      maps_client.c  the operations
#pragma once

#include <stdbool.h>
#include <stdint.h>
#include <stdio.h>

enum { MAPS_FAILURE_BYTES = 512 };

// What happened, so that a run can show that it has tested something.
struct maps_tally {
    uint64_t operations, cuts;
    uint64_t shared_clones;
    uint64_t deep_clones;     // of maps with three levels
    uint64_t indebted_clones; // of files with debts
};

// True if it failed. `trace` may be NULL.
bool maps_history_run(uint64_t seed, FILE *trace, struct maps_tally *tally,
                      char failure[MAPS_FAILURE_BYTES]);
