// SPDX-License-Identifier: Apache-2.0
// SEEK_DATA and SEEK_HOLE for a program that digs holes. `fallocate -d` reads only what SEEK_DATA
// reports and punches the zeros in it, so it finds blocks that were allocated ahead of writes only
// if these count as data, as lseek(2) allows. The map does not say why blocks are unwritten: a
// stretch of them counts if it is no longer than writes leave, so a large preallocation stays a
// hole.
#pragma once

#include <stdbool.h>
#include <stdint.h>

struct extent_walk;
struct inode;
struct open_file;

// Whether the handle is used as by `fallocate -d`: it is the only one of this node that may write,
// has no O_DIRECT, and has allocated nothing. Programs that copy a file open it read-only.
bool ahead_seek_applies(const struct open_file *file);

// The first block of [file_block, end_block) that counts as data, or -ENXIO. With `seeks_hole` the
// first that does not, or `end_block`. Waits.
int ahead_seek(struct open_file *file, struct extent_walk *walk, uint64_t file_block,
               uint64_t end_block, bool seeks_hole, uint64_t *found);

// Called after a punch through `file`. If a range of data ends in zeros and the next one begins
// with zeros, util-linux 2.38 adds their lengths and punches from the first, so that it misses the
// second. A punch that begins before the range last shown therefore also frees the unwritten blocks
// at the start of that range, up to its own length. No content changes. LOCK_INODE is held
// EXCLUSIVE, and the inode is drained and flushed. Waits.
int ahead_seek_finish_punch(struct open_file *file, struct inode *inode, uint64_t offset,
                            uint64_t length);
