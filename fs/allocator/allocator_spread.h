// SPDX-License-Identifier: Apache-2.0
// Lends a group's place for a spread copy of the superblock (fs/format/spread_copies.h) to a
// writer.
#pragma once

#include <stdint.h>

struct volume;

// Calls `write` while the group's lock is held EXCLUSIVE and nothing else can use the place, and
// returns its result. -ENOSPC, without the call, if the group uses the block for something else; or
// an error of locking or reading. The caller has entered the freeze and holds no group. Waits.
int allocator_with_spread_place(struct volume *volume, uint32_t ag,
                                int (*write)(struct volume *volume, uint32_t ag));
