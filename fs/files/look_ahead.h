// SPDX-License-Identifier: Apache-2.0
// Whoever lists a directory to look at its files asks for them one by one. What each needs is got
// ahead, for many at once: the lock of its inode, and the block.
//
//   readdir ─ stat, stat, stat: each waits for its inode ─ the next stat gets thousands:
//
//      asks for the locks of a batch ─► their holders write back ─► reads that batch's blocks
//                                       asks for the next batch ──► ...
//
// Names come in no order that the disk knows, so only a large part of a directory has neighbours.
// Who only wants the names causes none of this.
#pragma once

#include <stddef.h>
#include <stdint.h>

struct volume;

enum { LOOK_AHEAD_MAX = 4096, LOOK_AHEAD_MISSES = 3, LOOK_AHEAD_LISTINGS = 61 };

// A directory that was listed lately.
struct look_ahead_listing {
    uint64_t directory;
    uint64_t until_ns; // it is forgotten then
    uint64_t cursor;   // what is behind it has not been got
    unsigned miss_count;
};

// Neither waits.
void look_ahead_note_listing(struct volume *volume, uint64_t directory, uint64_t cursor);
void look_ahead_note_look(struct volume *volume, uint64_t directory, uint64_t inode);
// The directory's listing if its next files are to be got now, which it says once; else NULL. The
// caller moves its cursor. While he waits it may become another directory's.
struct look_ahead_listing *look_ahead_take_due(struct volume *volume, uint64_t directory);

// In a coroutine that holds no lock. `inodes` are up to LOOK_AHEAD_MAX numbers, which may have been
// freed since, and are sorted. Waits for the device; for locks a quarter of a second at most: one
// may be a dead node's.
void look_ahead(struct volume *volume, uint64_t *inodes, size_t count);
