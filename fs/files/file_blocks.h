// SPDX-License-Identifier: Apache-2.0
// Giving blocks to a file and taking them away. LOCK_INODE is held EXCLUSIVE; before blocks are
// taken away the caller has drained the file's passes (rule 3). All functions wait.
#pragma once

#include <stdint.h>

#include "fs/structures/extent_map.h"
#include "fs/structures/transaction.h"

// Gives [file_block, ...), a hole of at least `block_count` blocks, up to so many unwritten blocks
// in one run, in a transaction of its own; `*allocated` says how many (1 at least). 0; -ENOSPC.
int file_blocks_allocate(struct inode *inode, uint64_t file_block, uint64_t block_count,
                         uint64_t *allocated);

// The same for blocks that the caller can do without (allocator_set_optional).
int file_blocks_allocate_ahead(struct inode *inode, uint64_t file_block, uint64_t block_count,
                               uint64_t *allocated);

// The same for a run of at least `least` blocks. A few groups are tried, each for a short time.
int file_blocks_allocate_long(struct inode *inode, uint64_t file_block, uint64_t least,
                              uint64_t block_count, uint64_t *allocated);

// The same for SPARE_BLOCKS_FOR_MOVES, all in one run near `goal` (0: anywhere), where at least
// `room` blocks are free. -ENOSPC if there is no such run.
int file_blocks_allocate_spare(struct inode *inode, uint64_t block_count, uint64_t goal,
                               uint64_t room);

// Whether an allocation would fail now, or get less than 64 KiB. Unlike allocator_is_short, it asks
// the groups.
bool file_blocks_lack_room(struct inode *inode, uint64_t block_count);

// Takes away everything of [file_block, file_block + block_count), from the end towards the front,
// in as many transactions as it takes: a crash leaves the front. Shared blocks lose an owner. An
// extent whose removal needs a node that the volume lacks waits for the others, which may free one;
// -ENOSPC if it is left in the end. -ERESTART (fs/maps/work_slice.h).
int file_blocks_remove(struct inode *inode, uint64_t file_block, uint64_t block_count);
// The same for a discard. It leaves the last margins alone where other owners keep all of the
// blocks, because a guest can repeat that without end. Blocks whose group's lock is late become
// past blocks (rule 137).
int file_blocks_discard(struct inode *inode, uint64_t file_block, uint64_t block_count);
// The same of all that the inode owns besides (FORMAT_FILE_SPARE_BLOCK on), and its debts are paid.
// Costs little if there is nothing.
int file_blocks_remove_aside(struct inode *inode);

// A removal inside a transaction that does something else, too. Plans at most `step_max` runs
// (fewer if so many groups cannot be locked together; removal->has_more says so) and adds what they
// cost. -ERROR_JOURNAL_FULL if debts must be paid first.
int file_blocks_plan_removal(struct transaction *t, struct inode *inode, uint64_t file_block,
                             uint64_t block_count, unsigned step_max,
                             struct extent_removal *removal);
// In the transaction's change, after transaction_change_inode. -ERROR_JOURNAL_FULL if shared blocks
// among them have so many counts that one transaction cannot change them all.
int file_blocks_apply_removal(struct transaction *t, struct inode *inode,
                              const struct extent_removal *removal);
