// SPDX-License-Identifier: Apache-2.0
// What a file takes of the volume, by who owns it.
#pragma once

#include <stdbool.h>
#include <stdint.h>

struct volume;

struct file_usage {
    uint64_t exclusive_blocks; // would be free without the file
    uint64_t shared_blocks;    // other files have them, too
};

// Of any inode, in slices; no group's lock is taken under the inode's. The figures are exact if the
// file and those that share with it are at rest. `must_give_up` may be NULL, and is asked before
// each slice. 0; -EINTR; -EROFS on a read-only mount; -EAGAIN while a member reports a stall.
// Waits.
int operation_get_usage(struct volume *volume, uint64_t inode, bool (*must_give_up)(void *context),
                        void *context, struct file_usage *usage);
