// SPDX-License-Identifier: Apache-2.0
// Ranges of a file's blocks that a write of the core is at work on. Two of them never overlap, so
// that a write of a part of a block (read, merge, write) loses nothing of its neighbour (rule 25).
#pragma once

#include <stdbool.h>
#include <stdint.h>
#include <sys/queue.h>

#include "base/runtime/coroutine.h"

// On its holder's stack while it is held.
struct block_range {
    LIST_ENTRY(block_range) link;
    uint64_t first_block, last_block;
};

struct block_ranges {
    LIST_HEAD(, block_range) held;
    struct wait_queue released;
    struct scheduler *scheduler;
};

void block_ranges_init(struct block_ranges *ranges, struct scheduler *scheduler);
// Waits until nothing that is held overlaps [first_block, last_block]; the holders need no lock to
// come to their end, so the caller may hold some.
void block_range_acquire(struct block_ranges *ranges, struct block_range *range,
                         uint64_t first_block, uint64_t last_block);
void block_range_release(struct block_ranges *ranges, struct block_range *range);
// Whether `block` is held. Lowers `*end_block`, so that all blocks from `block` up to there have
// the same answer.
bool block_ranges_is_held(const struct block_ranges *ranges, uint64_t block, uint64_t *end_block);
