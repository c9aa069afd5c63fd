// SPDX-License-Identifier: Apache-2.0
// Reads an extent map of any size while a guest uses the file: LOCK_INODE is released after each
// slice. The walk shows every write that was complete when it began, and perhaps later ones.
//
// From a coroutine that holds no lock. All functions may wait.
#pragma once

#include "fs/locks/lock_set.h"
#include "fs/structures/extent_map.h"

// About five leaves, each of which may have to be read from the LUN.
enum { EXTENT_WALK_SLICE = 512 };

struct extent_walk {
    struct volume *volume;
    uint64_t number;
    struct inode inode; // loaded and locked while `is_held`
    struct lock_set set;
    bool is_held;
};

// Locks and loads any inode, with this node's writes in its map. Nothing is held after an error.
int extent_walk_begin(struct extent_walk *walk, struct volume *volume, uint64_t number);
// As extent_map_iterate, for a regular file. `emit` runs under the lock and must not wait.
int extent_walk_iterate(struct extent_walk *walk, uint64_t file_block,
                        bool (*emit)(void *context, const struct extent *extent), void *context);
// Releases the lock, if it is held: at the end, or for work between two slices.
void extent_walk_release(struct extent_walk *walk);
// Lets others run and takes the lock again. -ESTALE: the file has been deleted. A walk that
// need not show the latest writes can also begin so, with only `volume` and `number` set.
int extent_walk_resume(struct extent_walk *walk);

// The part of `extent` from `file_block` on, which lies before its end.
struct extent extent_from(const struct extent *extent, uint64_t file_block);
