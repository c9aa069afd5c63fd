// SPDX-License-Identifier: Apache-2.0
// How many free blocks each group had when this node last saw it, and their sum. Hints tell where
// to look first; they never decide that the volume is full. For allocator*.c alone.
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "fs/allocator/allocator.h"

#define HINT_UNKNOWN UINT64_MAX

struct allocator_hints {
    uint64_t *free_counts;    // by number; HINT_UNKNOWN
    uint64_t *scrap_counts;   // by number: blocks for data that seemed to be in short pieces
    uint32_t unknown_count;   // of those
    uint64_t available_count; // blocks for data in all others
    uint64_t next_any;        // allocator_hints_next
    uint32_t next_own;        // index among the own groups of the next one to read
    // No header is read before this time: of other groups, and of own ones.
    uint64_t probe_after_ns[2];
};

// Free blocks that a group of `block_count` blocks keeps from this purpose.
uint64_t allocator_margin(uint64_t block_count, enum allocator_purpose purpose);

// There are `count` groups now; the last of the earlier ones may have become longer.
void allocator_hints_grow(struct allocator *allocator, uint32_t count_before, uint32_t count);
// `bytes` is the group's header, or the block of the map that has its bit.
void allocator_hints_note_header(struct allocator *allocator, uint32_t number, const void *bytes);
void allocator_hints_note_map(struct allocator *allocator, uint32_t number, const void *bytes);

// What the group can probably give; 0 if that is not known.
uint64_t allocator_hints_room(const struct allocator *allocator, uint32_t number,
                              enum allocator_purpose purpose);

// A hasty search of the held group has found no long run, so it is passed over for those until
// blocks are freed there. Or a run of `block_count` blocks was taken from it.
void allocator_hints_note_scraps(const struct allocator_group *group);
void allocator_hints_note_taken(const struct allocator_group *group, uint64_t block_count);
// How many of `room` blocks in the group probably serve the reservation's data.
uint64_t allocator_hints_without_scraps(const struct allocator_reservation *space, uint32_t number,
                                        uint64_t room);

// Group `index` of an order that visits every group once in `count` steps, and in which any few
// steps are spread over the whole volume. Free space tends to lie together, so a search in this
// order takes steps in proportion to how full the volume is, not to how large.
uint32_t allocator_hints_spread(uint64_t index, uint32_t count);
// The next group in that order, each time another.
uint32_t allocator_hints_next(struct allocator *allocator);

// These read without locks, so another node's last second may be missing. What cannot be read
// changes nothing. They wait.
void allocator_hints_read_map(struct allocator *allocator);
void allocator_hints_read(struct allocator *allocator, uint32_t number);
// Reads the header under its lock, held SHARED: the hint is then exact, and nodes that all look at
// a full group do not take it from each other. No group is held. `flags` are those of the wait. 0,
// -ERROR_BLOCK_*, an error of the lock. Waits.
int allocator_hints_look(struct allocator *allocator, uint32_t number, unsigned flags);
