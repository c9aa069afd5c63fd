// SPDX-License-Identifier: Apache-2.0
// The blocks that a scrub has read of one object, with their versions, in eight bytes each. As
// in optimistic concurrency control (Kung and Robinson, 1981) they are read once more at the end:
// an object whose blocks all have the same versions has not changed in between, for each change
// raises the version of a block that was there before (protocols, rule 30). Pure.
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

// Zeroed it is empty.
struct read_set {
    uint64_t *entries; // the block, and 16 bits of its stamp, which show most changes at once
    size_t count, capacity;
    uint64_t sum; // of the whole stamps
};

void read_set_deinit(struct read_set *set);
void read_set_add(struct read_set *set, uint64_t block, const void *bytes);
// Reads the blocks again, in their order. A file's times do not count.
bool read_set_is_unchanged(const struct read_set *set,
                           int (*read)(void *context, uint64_t block, void *bytes), void *context);
