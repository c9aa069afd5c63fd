// SPDX-License-Identifier: Apache-2.0
// A database's log on a disk: small sequential writes, each followed by a flush. In new or shared
// blocks each flush would wait for a commit. So such a stream gets written blocks ahead of itself,
// and most of its writes are overwrites. LOCK_INODE is held EXCLUSIVE.
#pragma once

#include <stdint.h>

struct inode;
struct open_inode;

// Begins zeroed.
struct log_stream {
    uint64_t end_block; // of what the stream's last flush has made written
    unsigned length;    // flushes that have continued it, up to a small number
};

// Before the commit for a guest's flush. Notes what was written, and writes zeroes into the
// unwritten blocks ahead of a stream. 0 or an error. Waits.
int log_stream_follow(struct open_inode *open, struct inode *inode);
// How many blocks behind its last unit the copy for a write of [first_block, end_block) takes
// along.
uint64_t log_stream_blocks_to_copy(const struct open_inode *open, const struct inode *inode,
                                   uint64_t first_block, uint64_t end_block);
