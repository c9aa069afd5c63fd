// SPDX-License-Identifier: Apache-2.0
// The ranges of files that this node has found unreadable, since its mount or its last scrub of the
// data. Each is logged once. A range stays listed after it was written again, because I/O threads
// do that unseen, and after its file was deleted: the generation tells that file from a later one
// with its number. All on the core.
#pragma once

#include <stdbool.h>
#include <stdint.h>

struct volume;

enum { LOST_RANGES_MAX = 256 };

struct lost_range {
    uint64_t inode, generation, file_block, block_count;
};

struct lost_data {
    struct lost_range ranges[LOST_RANGES_MAX];
    unsigned count;
    bool is_truncated; // more were found
};

// medium_read has found this block of a file lost. Returns -ERROR_DATA_UNREADABLE.
int lost_data_note(struct volume *volume, uint64_t inode, uint64_t generation, uint64_t file_block,
                   uint64_t volume_block);
void lost_data_forget(struct volume *volume);
