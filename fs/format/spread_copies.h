// SPDX-License-Identifier: Apache-2.0
// Spread copies: copies of the superblock inside allocation groups 0, 1, 2, 4, 8, ..., for a volume
// that has lost both ends of its LUN. Only fsck.lunfs reads them (FEATURE_COMPAT_SPREAD_COPIES).
//
//   group   +0 header   +1 spread copy = reserve[0]   +2 ... rest of the reserve, data
//
// A copy needs no space of its own. It is stored in the first entry of the group's reserve, whose
// content has no meaning and which every release takes last. In a group that is not initialised
// yet, that block will become the first entry. A program that does not know the feature can
// therefore outdate or overwrite a copy, but a copy never damages anything else, provided that its
// writer has checked that the block is still the first entry.
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "base/block/block_device.h"
#include "fs/format/format.h"

// In the header of a copy. Journal replay compares the versions of blocks that have the same owner,
// and 0 is also the owner of a tree node of group 0, which may come to replace a copy.
#define SPREAD_COPY_OWNER UINT64_MAX

// The group with a copy after `ag`; the first one is 0. Saturates at UINT32_MAX.
uint32_t spread_copy_next_group(uint32_t ag);

static inline uint64_t spread_copy_block(const struct geometry *g, uint32_t ag)
{
    return geometry_ag_first_block(g, ag) + 1;
}

// Whether the volume has the feature and `block` is the place of a copy.
static inline bool spread_copy_is_place(const struct geometry *g, uint64_t block)
{
    uint32_t ag;
    return (g->feature_compat & FEATURE_COMPAT_SPREAD_COPIES) != 0 &&
           geometry_ag_of_block(g, block, &ag) && (ag & (ag - 1)) == 0 &&
           block == spread_copy_block(g, ag);
}

// Whether the verified `header` of group `ag` leaves the place to the copy.
bool spread_copy_is_reserved(const struct geometry *g, uint32_t ag,
                             const struct ag_header_disk *header);

// Whether the 4096 bytes are a valid copy, of any volume, that belongs at `block`.
bool spread_copy_is_valid(const void *bytes, uint64_t block);
// Whether they are one that agrees with `g`. The state and the feature bits for clones and quotas
// may differ: they change without a rewrite of the copies, or fsck.lunfs derives them.
bool spread_copy_is_current(const void *bytes, uint64_t block, const struct geometry *g);

// Writes the copy of group `ag`, without a flush. `version` is that of block 16. 0 or -errno.
int spread_copy_write(struct block_device *device, struct scheduler *scheduler,
                      const struct geometry *g, uint64_t version, uint32_t ag);

// Rewrites all copies from block 16, durably, on a volume that nobody uses; does nothing without
// the feature. Unless `is_clean` (no journal needs replay) the group headers cannot be trusted, and
// only existing copies are replaced. The number of copies written, or a negative error.
int spread_copies_update_unmounted(struct block_device *device, bool is_clean);
