// SPDX-License-Identifier: Apache-2.0
// Reading a file's data around lost sectors (rule 132). Only the sectors that the caller needs
// count. If one of them is lost, the read fails with -ERROR_DATA_UNREADABLE and the range is noted
// (fs/volume/lost_data.h): it never reads as zeros. Any other error is the device's. All wait.
#pragma once

#include "fs/data/data_io.h"

// Whole blocks of a file, and where they are read to.
struct file_piece {
    uint64_t inode, generation, file_block;
    struct data_piece piece;
};

// For a piece whose read has met a medium error: what it has of the file's bytes [offset, end).
int data_salvage_range(struct volume *volume, const struct file_piece *at, uint64_t offset,
                       uint64_t end);
// Reads a piece of one block, of which the caller will overwrite the bytes [from, to).
int data_salvage_around(struct volume *volume, const struct file_piece *at, size_t from, size_t to);
