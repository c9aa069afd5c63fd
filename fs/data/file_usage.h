// SPDX-License-Identifier: Apache-2.0
// What a file takes of the volume, by who owns it.
#pragma once

#include <stdbool.h>
#include <stdint.h>

struct volume;

struct file_usage {
    uint64_t exclusive_blocks; // would be free without the file
    uint64_t shared_blocks;    // other files have them, too
    uint64_t file_block;       // how far the count has come
    bool has_skipped;          // a shared subtree
    bool is_complete;
};

// Counts one slice of any inode. `usage` is all zero at first, and has the figures once it is
// complete. They are exact if the file and those that share with it are at rest and have no debts.
// No group's lock is taken under the inode's. 0; -EROFS on a read-only mount. Waits.
int operation_count_usage(struct volume *volume, uint64_t inode, struct file_usage *usage);
