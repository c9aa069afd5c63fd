// SPDX-License-Identifier: Apache-2.0
// Giving a file's blocks to another file, too (docs/internals/clones.md). In as many transactions
// as it takes, each of which leaves two files that are right: what the second one has so far, it
// owns.
#pragma once

#include <stdint.h>

struct inode;
struct work_slice;

struct file_clone {
    struct inode *from, *to;       // two
    uint64_t from_block, to_block; // where it begins in each
    uint64_t block_count;          // of `from`, holes included
    uint64_t size;                 // of `to` in the end: it grows with what it has
    bool is_allowed;               // quotas have been asked, and do not refuse it
    struct work_slice *slice;      // may be NULL
};

// LOCK_INODE of both is held EXCLUSIVE; both have everything in their maps, and their lanes are
// drained (rule 3). `to` maps nothing in its range. What `from` has not written stays a hole. What
// is shared was durable before `to` shows it. 0; -ENOSPC, -EDQUOT and other errors with a part of
// it done. -ERESTART: the slice has ended, and `block_count` is what was done. Waits.
int file_clone_blocks(struct file_clone *clone);
