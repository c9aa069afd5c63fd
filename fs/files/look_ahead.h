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
//
// Without a listing the same happens once a quick series of lookups has waited for a good part of
// the directory's files, so that the guess costs little beside what was spent already. A series of
// removals gets the exclusive locks in that way.
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

struct lock_name;
struct volume;

enum { LOOK_AHEAD_MAX = 4096, LOOK_AHEAD_MISSES = 3, LOOK_AHEAD_LISTINGS = 61 };

enum { LOOK_AHEAD_SERIES_MIN = 16 };

enum look_ahead_use { LOOK_AHEAD_LOOKUP, LOOK_AHEAD_REMOVAL, LOOK_AHEAD_USES };

// The operations of one kind that had to wait for a file of the directory.
struct look_ahead_series {
    uint64_t cursor; // what is behind it has not been got
    uint64_t last_miss_ns;
    uint64_t missed_inodes; // a bit for the hash of each
    unsigned miss_count;
    bool is_expected; // to continue through the directory
};

// A directory that was listed or used lately.
struct look_ahead_listing {
    uint64_t directory;
    uint64_t until_ns; // it is forgotten then
    struct look_ahead_series series[LOOK_AHEAD_USES];
};

// Neither waits. `inode` is about to be used; the directory has `entry_count` names.
void look_ahead_note_listing(struct volume *volume, uint64_t directory, uint64_t cursor);
void look_ahead_note_use(struct volume *volume, enum look_ahead_use use, uint64_t directory,
                         uint64_t entry_count, uint64_t inode);
// The directory's listing if its next files are to be got now, which it says once; else NULL. The
// caller moves the series' cursor. While he waits the listing may become another directory's.
struct look_ahead_listing *look_ahead_take_due(struct volume *volume, enum look_ahead_use use,
                                               uint64_t directory);

// In a coroutine that holds no lock. `inodes` are up to LOOK_AHEAD_MAX numbers, which may have been
// freed since, and are sorted. Waits for the device; for locks a quarter of a second at most: one
// may be a dead node's.
void look_ahead(struct volume *volume, enum look_ahead_use use, uint64_t *inodes, size_t count);
// Waits until a lock that was asked for ahead has its answer, or until that time.
void look_ahead_wait_for_lock(struct volume *volume, struct lock_name name, uint64_t until_ns);
