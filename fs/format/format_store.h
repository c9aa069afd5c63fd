// SPDX-License-Identifier: Apache-2.0
// Writes a changed superblock over the one that is, with all its copies.
//
//   last copy ─ flush ─ copy at block 272 ─ flush ─ block 16 ─ flush
//                                                      └ from here on the change counts
//
// Block 16 decides as long as it can be read, so a writer that dies before it has changed nothing:
// copies are ahead, which fsck.lunfs mends, and whoever changes the superblock next. What a copy
// says that is ahead is true of the volume all the same, should block 16 be lost; so all that the
// new geometry speaks of is durable before the first of them is written.
#pragma once

#include "base/lamport.h"
#include "fs/format/format_find.h"

// Writes the blocks of the map of groups from number `known` on, which a larger volume has more, as
// maps of groups that were never used; durable when it returns. 0 or what the device answered.
// Waits.
int format_ag_map_extend(struct block_device *device, struct scheduler *scheduler,
                         struct lamport_clock *clock, const struct geometry *geometry,
                         uint32_t known);

// What format_superblock_find has just found is replaced by `geometry`, whose last copy may stand
// elsewhere. Nobody else writes a superblock meanwhile: the caller has LOCK_SUPERBLOCK EXCLUSIVE,
// or the claim. 0; -ERROR_VOLUME_NEEDS_FSCK, and nothing is written, if block 16 is not the one
// that decides; or what the device answered. Waits.
int format_superblock_replace(struct block_device *device, struct scheduler *scheduler,
                              struct lamport_clock *clock,
                              const struct format_superblock_finding *found,
                              const struct geometry *geometry);
