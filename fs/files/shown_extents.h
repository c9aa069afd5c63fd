// SPDX-License-Identifier: Apache-2.0
// Which of a file's extents the I/O threads are shown (fs/lanes/pass.h). A small map is shown at
// once. Of a large one, a request that comes to the metadata thread brings the leaves that it has
// to read anyway, or about ten if it continues what is shown.
//
// LOCK_INODE is held. The functions wait, and return 0 or an error of reading the map.
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

struct inode;
struct open_inode;
struct pass_extent;
struct written_ranges;

enum { SHOWN_EXTENTS_MAX = 4096 }; // at once

struct shown_extents {
    struct pass_extent *extents; // the caller frees them, also after an error
    size_t count;
    bool is_partial; // the file may have more
};

// Whether I/O threads may know of the first writes that are not in the map yet. What they wrote
// over one would spoil its write-intent record.
bool shown_extents_include_written(const struct open_inode *open);
// What a new grant begins with. It is valid until the caller waits.
int shown_extents_collect(struct open_inode *open, struct inode *inode,
                          struct shown_extents *shown);
// Adds what the published grant lacks of [block, end).
int shown_extents_add(struct open_inode *open, struct inode *inode, uint64_t block, uint64_t end);
// Shows what the map now has in the ranges, which a flush has just put there.
int shown_extents_renew(struct open_inode *open, struct inode *inode,
                        const struct written_ranges *ranges);
