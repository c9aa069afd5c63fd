// SPDX-License-Identifier: Apache-2.0
// One round of a write, which fs/operations/operation_write.c runs.
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/block/block_device.h"
#include "fs/data/block_ranges.h"
#include "fs/locks/lock_set.h"
#include "fs/structures/extent_map.h"
#include "fs/structures/inode.h"

struct data_source;
struct open_inode;

enum {
    PIECE_BYTES_MAX = 1 << 20, // of one round
    RUNS_MAX = PIECE_BYTES_MAX / BLOCK_BYTES + 1,
};

// One round of a write, at most PIECE_BYTES_MAX long.
struct writing {
    struct open_inode *open;
    struct inode inode; // loaded while the lock is held
    struct lock_set set;
    uint64_t offset;
    const uint8_t *data;
    struct data_source *source; // of `data`, which is whole blocks of a disk then; may be NULL
    size_t length;
    uint64_t first_block, end_block;
    uint64_t size; // of the file before it
    struct block_range range;
    bool is_impatient, is_whole; // as its open_file
    bool is_page;                // written back by the kernel
    bool is_part;                // of blocks: lanes are kept out
    bool is_growing;             // the file
    bool defers_copy;            // of shared blocks, if it comes to one
    bool fills_gaps;             // that copy
    bool has_failed_to_fill;
    bool has_met_shared;   // it has come to one
    bool extends_tail;     // appends to a last block that has a record of its own
    bool commits;          // instead of leaving write-intent records
    bool holds;            // its new blocks stay in memory (fs/files/held_appends.h)
    bool has_written_head; // its part of the first block, with content that left the inode
    bool is_recorded;      // in the intent log, in its order among the flushes
    bool is_unlocked;      // the lock went before the data
    struct extent runs[RUNS_MAX];
    unsigned run_count;
    uint64_t ahead_blocks; // that a copy takes along
    uint64_t early_ticket; // of spare blocks for later writes; 0: none
    uint8_t *bounce;       // whole blocks, if the data are not
};

static inline uint64_t end_of(const struct writing *w)
{
    return w->offset + w->length;
}

// --- write_blocks.c: LOCK_INODE is held EXCLUSIVE ------------------------------------------------

// How many blocks to allocate next at the end of a file that keeps growing.
uint64_t writing_next_ahead(struct open_inode *open);
// Inside a VM's disk blocks come from spare ones: it waits for one commit when many of these are
// allocated, and for none when they are placed (fs/files/receipts.h).
bool writing_takes_spare(const struct writing *w);
// Allocates the next batch of them if it is time, and sets `early_ticket`.
void writing_provide_early(struct writing *w);
// Sets and returns `fills_gaps`.
bool writing_should_fill(struct writing *w);
// All blocks of the range into `runs`, up to the first one that others may own; `*is_shared` if
// that is where the range begins, or in a hole that is copied with such blocks.
int writing_map_blocks(struct writing *w, bool *is_shared);
