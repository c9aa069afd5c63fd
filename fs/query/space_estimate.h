// SPDX-License-Identifier: Apache-2.0
// Figures about space for which no lock may be taken (rule 139): what deferred work has still to
// free, and how much of a file other files share. Large trees are sampled, so a file costs about a
// hundred reads at most. The blocks may be of different ages, so nothing may be written or freed on
// this evidence.
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "fs/format/format.h"

// A block, and the object in whose tree it is.
struct space_place {
    uint64_t address;
    enum block_type type;
    uint64_t owner;
    enum block_type owner_type; // INODE, AG_HEADER or SLOT_STATE
    bool is_shared;             // its header may name any owner
};

struct space_reader {
    const struct geometry *geometry;
    // Reads and verifies the block into `buffer` (4096 bytes, aligned). 0 or an error; after
    // -ETIMEDOUT nothing more is tried. May wait.
    int (*read)(struct space_reader *reader, const struct space_place *place, void *buffer);
};

struct space_estimate {
    uint64_t block_count;
    uint64_t shared_count; // of these, the ones that have another owner
};

// It begins as zeros.
struct space_freeing {
    struct space_estimate blocks;
    uint64_t file_count;
    bool is_partial; // a block could not be read, so there may be more
};

// Adds what the files on that slot's orphan list are going to give up: all of a deleted file, the
// rest of a truncation, debts and past extents.
void space_estimate_freeing(struct space_reader *reader, uint32_t slot, struct space_freeing *sum);

// The shared blocks of a thick file: one that can be written, and has space for 90 % of its size,
// so that a few discards do not hide it. 0 for any other inode, at the cost of one read. Returns 0
// or an error.
int space_estimate_thick_shared(struct space_reader *reader, uint64_t inode, uint64_t *block_count);
