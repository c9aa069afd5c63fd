// SPDX-License-Identifier: Apache-2.0
// Who else owns blocks: for `lunfs du`. And whether anything does, for a bad sector.
#pragma once

#include <stdint.h>

struct allocator_patience;
struct volume;

// How many of the blocks (all inside one group) have several owners. Takes the group's lock, from
// whoever has it; no group is held. 0 or an error. Waits.
int allocator_count_shared(struct volume *volume, uint64_t block, uint64_t count, uint64_t *shared);
// The same with allocator_set_impatient.
int allocator_count_shared_within(struct volume *volume, struct allocator_patience *patience,
                                  uint64_t block, uint64_t count, uint64_t *shared);
// Writes zeros to the block if it is free, which repairs an unreadable one. Takes the group's lock
// in the same way; the volume is not frozen. 0; -EBUSY: it is not free; or an error. Waits.
int allocator_rewrite_free(struct volume *volume, uint64_t block);
