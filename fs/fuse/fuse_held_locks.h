// SPDX-License-Identifier: Apache-2.0
// A copy, in the mount's state, of the byte-range locks that this node holds: the next worker takes
// them again. It follows the lock manager's rules: a lock replaces what its owner had in that
// range. A change adds records before it trims others, so a worker that is killed in the middle
// leaves too much, and the unanswered request corrects that when it is repeated. Core thread.
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "fs/locks/range_locks.h"

struct fuse_budgets;
struct fuse_held_locks;
struct fuse_state;

// Indexes the records that the state has already. They count for no claim.
struct fuse_held_locks *fuse_held_locks_new(struct fuse_state *state, struct fuse_budgets *budgets);
// The records stay.
void fuse_held_locks_free(struct fuse_held_locks *held);

// If the table is full, the file's record gets has_unrecorded_locks.
void fuse_held_locks_add(struct fuse_held_locks *held, const struct range_lock *lock,
                         uint32_t project);
// Whether removing the range would make two locks of one.
bool fuse_held_locks_would_split(const struct fuse_held_locks *held,
                                 const struct range_lock *range);
// Removes the range from the locks of this owner and space.
void fuse_held_locks_remove(struct fuse_held_locks *held, const struct range_lock *range);
void fuse_held_locks_remove_handle(struct fuse_held_locks *held, uint64_t inode, uint64_t handle);

// Calls `visit` for each lock of the inode until it returns false: false then. `visit` may wait if
// nothing changes the locks of this inode meanwhile.
bool fuse_held_locks_visit(struct fuse_held_locks *held, uint64_t inode,
                           bool (*visit)(void *context, const struct range_lock *lock),
                           void *context);
bool fuse_held_locks_has_exclusive(struct fuse_held_locks *held, uint64_t inode);
