// SPDX-License-Identifier: Apache-2.0
// Frees inodes that are unlinked and that no node has open (rule 14). Whoever unlinks a file, and
// whoever closes an unlinked one, adds it; the first that gets LOCK_OPEN EXCLUSIVE frees it, the
// others find it dead.
//
//   added ─► LOCK_OPEN EXCLUSIVE, at once ──────────┬─► LOCK_INODE ─► dead on disk ─► freed
//               │ somebody has it open              │
//               └─► a coroutine of its own waits ───┘
//
// "Dead on disk": before an inode's block is freed, its last content (no links) is written in
// place. The block keeps it until it is used again, so a node that still knows the number, and no
// longer the name, reads a dead inode and never one that seems alive.
//
// That costs a commit and a flush for each batch. So in a long series, as of `rm -r`, inodes wait
// up to 100 ms for a full batch, unless their space is needed.
//
// A large inode is freed in slices, between which only its LOCK_OPEN is held (rule 134). Large ones
// take turns with each other and with the batches.
#pragma once

#include <stdbool.h>
#include <stdint.h>

struct reaper;
struct volume;

struct reaper *reaper_new(struct volume *volume);
// Frees small inodes for up to a second, and a little of large ones. The rest stays on the orphan
// list, as does what is open elsewhere. Waits.
void reaper_stop(struct reaper *reaper);
void reaper_free(struct reaper *reaper);

// The inode, of that generation, has no links any more and stands on an orphan list.
void reaper_add(struct reaper *reaper, uint64_t number, uint64_t generation);

// While it is paused it begins to free no inode, and keeps no LOCK_OPEN of one that it has not
// begun. If it is stopped then, those stay on the orphan list.
void reaper_set_paused(struct reaper *reaper, bool is_paused);
// From now on it frees nothing, and keeps no writer waiting: all stays on the orphan list.
void reaper_leave_all(struct reaper *reaper);

// `added_count` is an earlier answer of this function, and stands for the inodes added until then.
uint64_t reaper_added_count(const struct reaper *reaper);
// Whether some of them are still to be freed, and not known to be open on another node.
bool reaper_has_pending(const struct reaper *reaper, uint64_t added_count);
// 0 when none is; -EINPROGRESS at the reaper's first progress from `until_ns` (boot clock) on;
// -EINTR if interruptible_end has ended the wait. The caller holds no lock. Waits.
int reaper_wait(struct reaper *reaper, uint64_t added_count, uint64_t until_ns);
// Returns when one that had to ask other nodes for LOCK_OPEN is pending again, or all have had a
// second to get it: a node that only caches the lock gives it up at once. No lock is held. Waits.
void reaper_wait_for_other_nodes(struct reaper *reaper, uint64_t added_count);
// Grows whenever the reaper has freed inodes.
uint64_t reaper_freed_count(const struct reaper *reaper);
