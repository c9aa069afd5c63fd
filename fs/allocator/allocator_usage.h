// SPDX-License-Identifier: Apache-2.0
// Who else owns blocks: for `lunfs du`.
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
