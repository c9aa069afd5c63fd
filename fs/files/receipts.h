// SPDX-License-Identifier: Apache-2.0
// Receipts for a machine's first writes (rule 43). That such blocks are written stands in the
// worker's memory until a commit, and a guest outlives the worker. So that it need not wait for a
// commit, each write is noted in memory that lasts as long as the guest can: the host's.
//
//   worker        data on the LUN ─ receipt ─ answer ··· flush: map ─ commit ─ receipts cleared
//   the next one  blocks are the file's, unwritten, and have the checksum? ─► written
//
// A receipt holds because
//   - the file owned the blocks durably before the answer, at their place or as spare ones;
//   - they do not change meanwhile: I/O threads may not write them, and the metadata thread flushes
//   first;
//   - the checksum tells if the LUN has lost the data, so what stood there before never shows (I3).
//
// The second point is for the checksum alone, so it ends where records have none. A file that grows
// has a record of each new size too. Its last block is an exception to that point as well: an
// append adds a record of the block's next contents before it writes them, so that one of the two
// checksums matches.
#pragma once

#include <stdbool.h>

#include "fs/lanes/receipt_table.h"

struct extent;
struct inode;
struct open_inode;

// False for a disk with a claim on LUNs without a volatile cache: a completed write is durable
// there, and no other node changes the file.
bool receipts_need_checksums(const struct open_inode *open);
// Whether blocks that have a record may be written again: none has a checksum.
bool receipts_allow_overwrites(const struct open_inode *open);
// Whether no commit is outstanding on which the file's ownership of blocks may depend.
bool receipts_have_owned_blocks(const struct open_inode *open);

// `run` is on the LUN and holds `data`; `flags` are RECEIPT_*. False: there is no room, it takes a
// flush. `data` is read only for a checksum.
bool receipts_note(struct open_inode *open, const struct extent *run, const void *data,
                   unsigned flags);

// The file has grown to `open->size`. Without a record, the next worker would not know.
void receipts_note_size(struct open_inode *open);
// Before appends are held (fs/files/held_appends.h). False: there is no room.
bool receipts_announce_held(struct open_inode *open);
// All records so far stand for acknowledged changes, on blocks that the file owns durably.
void receipts_settle_all(struct open_inode *open);

// A punch need not be committed if the next worker can repeat it (rule 153). The table then has
// only such records, because a repetition would remove what was written there since.
bool receipts_can_take_hole(struct open_inode *open);
// The blocks are a hole now. False: there is no room.
bool receipts_note_hole(struct open_inode *open, uint64_t file_block, uint64_t block_count);

// Makes written what `open->receipts` and `ring`, those of an earlier worker, prove. `ring` may be
// NULL. LOCK_INODE is held EXCLUSIVE, and the claim is that worker's. May be cut off and repeated.
// 0; -EPROTO: they are of a later lunfsd; -ESTALE: another node has written the file that they make
// longer, or zeroed their blocks; an error of the volume, with the receipts kept. Waits.
int receipts_redeem(struct open_inode *open, struct inode *inode, const struct receipt_ring *ring);
// The same without a ring, and without the flush that ends them.
int receipts_restore(struct open_inode *open, struct inode *inode);
// After receipts_restore, for a file that had no claim to keep others away: 0 if the blocks of each
// receipt that may have been acknowledged are written, at their place; -ESTALE if not. Waits.
int receipts_check_acknowledged(struct open_inode *open, struct inode *inode);
