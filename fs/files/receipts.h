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
//   - nobody changes them while it stands: lanes are not shown them, the core flushes first;
//   - the checksum tells if the LUN has lost the data, so what stood there before never shows (I3).
#pragma once

#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>

struct extent;
struct inode;
struct open_inode;

enum { RECEIPTS_VERSION = 1, RECEIPTS_MAX = 4096 };

struct receipt {
    uint64_t file_block, volume_block;
    uint32_t block_count;
    uint32_t checksum; // crc32c of the blocks
};

// In the host's byte order. All zero: there are none.
struct receipts {
    uint32_t version;
    _Atomic uint32_t count; // raised when a receipt is whole
    uint32_t block_count;   // of all
    // The records before this index may have been acknowledged: the allocation of their blocks is
    // committed.
    _Atomic uint32_t settled_count;
    struct receipt all[RECEIPTS_MAX];
};
_Static_assert(sizeof(struct receipts) == 16 + 24 * RECEIPTS_MAX, "the next lunfsd reads it");

// `run` is on the LUN and holds `data`. False: there is no room, it takes a flush.
bool receipts_add(struct receipts *receipts, const struct extent *run, const void *data);
void receipts_clear(struct receipts *receipts);

// Makes written what `open->receipts`, those of an earlier worker, prove. LOCK_INODE is held
// EXCLUSIVE, and the claim is that worker's. May be cut off and repeated. 0; -EPROTO: they are of
// a later lunfsd; an error of the volume, with the receipts kept. Waits.
int receipts_redeem(struct open_inode *open, struct inode *inode);
// The same without the flush that ends them.
int receipts_restore(struct open_inode *open, struct inode *inode);
// After receipts_restore, for a file that had no claim to keep others away: 0 if the blocks of each
// receipt that may have been acknowledged are written, at their place; -ESTALE if not. Waits.
int receipts_check_acknowledged(struct open_inode *open, struct inode *inode);
