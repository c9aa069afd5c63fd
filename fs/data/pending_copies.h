// SPDX-License-Identifier: Apache-2.0
// Copies of shared blocks that are on the LUN, in spare blocks, while the file's map still has the
// shared ones (rule 69). A flush puts them into the map. Ordered and disjoint.
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "fs/structures/extent_map.h"

struct pending_copy {
    uint64_t file_block;
    struct extent spare; // where the map has the copy's blocks
    bool is_second;      // it has replaced another pending copy
};

// All zero: there are none.
struct pending_copies {
    struct pending_copy *all;
    size_t count, capacity;
    // Spare blocks before this place in the map are reserved for copies, pending or in flight.
    // 0: there is no such copy.
    uint64_t reserved_end;
    bool has_replaced; // some reserved blocks hold a copy that another has replaced
};

// Forgets all copies and reservations.
void pending_copies_clear(struct pending_copies *copies);
void pending_copies_reserve(struct pending_copies *copies, const struct extent *spare);
// The copy that begins at `file_block`, or NULL.
const struct pending_copy *pending_copies_at(const struct pending_copies *copies,
                                             uint64_t file_block);
// `copy` overlaps none of the others, or replaces one of exactly its range.
void pending_copies_add(struct pending_copies *copies, const struct pending_copy *copy);
// Shortens a shared run to its first part that is all copied or all not. If it is copied, the run
// becomes the copy, which is not shared. Other runs stay as they are.
void pending_copies_overlay(const struct pending_copies *copies, struct extent *run);
