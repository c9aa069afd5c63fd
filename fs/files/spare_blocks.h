// SPDX-License-Identifier: Apache-2.0
// Blocks that an inode owns before it knows where in the file they will stand
// (FORMAT_FILE_SPARE_BLOCK): for copies, and for first writes to a machine's disk. They count in no
// quota, and go back at the last close. LOCK_INODE is held EXCLUSIVE; all functions wait.
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "fs/structures/extent_map.h"

struct open_inode;

// Those from here to the map's reserve are a defragmentation's. Writes leave them in one piece.
#define SPARE_BLOCKS_FOR_MOVES ((FORMAT_FILE_SPARE_BLOCK + FORMAT_FILE_RESERVE_BLOCK) / 2)

// The first run of them that no pending copy has reserved. 0; -ENOENT: there is none; or an error
// of the map.
int spare_blocks_find(struct inode *inode, struct extent *spare);
// The same; if there is none, up to `wanted` blocks are allocated. -ENOSPC.
int spare_blocks_provide(struct inode *inode, uint64_t wanted, struct extent *spare);
// The same for a disk that continues to use them: a batch grows from 1 MiB to 64 MiB, or to a 64th
// of the volume, because the writes wait for one commit with each. It shrinks as the volume fills.
int spare_blocks_provide_batch(struct inode *inode, struct open_inode *open, struct extent *spare);
// Allocates the next batch if less than half of one is left, without making other writes wait for
// its commit. Returns the ticket that the caller should commit after it has released the lock, or
// 0.
uint64_t spare_blocks_provide_early(struct inode *inode, struct open_inode *open);
// Gives up `spare`, the front or all of what spare_blocks_find has found. False: it stays,
// because the volume may have nothing better.
bool spare_blocks_pass_over(struct inode *inode, const struct extent *spare);
// A write is going to use `spare`: it owes the commit of that batch.
void spare_blocks_note_use(struct open_inode *open, const struct extent *spare);
// The run of at most `count` of them from `volume_block` on, reserved or not. 0; -ENOENT.
int spare_blocks_locate(struct inode *inode, uint64_t volume_block, uint64_t count,
                        struct extent *spare);

// What one write can add to the map: its own item, the rest of the extent that it splits, the same
// among the spare blocks, and the past blocks.
enum { SPARE_BLOCKS_ITEMS_OF_A_RECORD = 4 };
// Before spare blocks get a place in the file that is not committed when the write is acknowledged:
// makes the map's reserve large enough for that place too, which may become `item_count` items
// (rule 86). False: there is no space for it, and the write must wait for its commit.
bool spare_blocks_cover(struct inode *inode, struct open_inode *open, uint64_t item_count);

// Moves `spare`, a run or a part of one, into the hole at `file_block`, unwritten. 0; -EDQUOT,
// -ENOSPC and other errors with nothing changed.
int spare_blocks_place(struct inode *inode, const struct extent *spare, uint64_t file_block);
// Repeats a placing whose transaction was lost, beyond quotas if need be: the spare blocks from
// `volume_block` on go into the hole `run`, which becomes what was placed. -ENOENT: no spare one.
int spare_blocks_place_again(struct inode *inode, uint64_t volume_block, struct extent *run);
