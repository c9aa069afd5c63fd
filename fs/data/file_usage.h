// SPDX-License-Identifier: Apache-2.0
// What a file takes of the volume, by who owns it.
#pragma once

#include <stdint.h>

struct volume;

struct file_usage {
    uint64_t exclusive_blocks; // would be free without the file
    uint64_t shared_blocks;    // other files have them, too
};

// Of any inode. Counts are looked up in the groups, whose locks it takes one after the other. 0;
// -EROFS on a read-only mount. Waits.
int operation_get_usage(struct volume *volume, uint64_t inode, struct file_usage *usage);
