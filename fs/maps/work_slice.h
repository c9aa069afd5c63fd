// SPDX-License-Identifier: Apache-2.0
// Long work on one inode that ends early when its locks are wanted (rule 134). Between two of its
// transactions the inode is as a crash may leave it, so the next slice simply begins again.
//
//   locks ─► step ─ pause ─ step ─ pause: over ─► -ERESTART ─► locks released ─► the next slice
#pragma once

#include <stdbool.h>

#include "fs/locks/lock_set.h"

struct inode;
struct volume;

enum { WORK_SLICE_STEPS = 128 }; // after which other work of the same kind gets a turn

// The work finds it in `inode->slice`.
struct work_slice {
    const struct lock_set *locks;
    // The owner's own reasons to end it, asked after each step. May be NULL.
    bool (*must_end)(struct work_slice *slice);
    unsigned step_count;
    bool has_advanced; // it has changed something, so the next slice has less to do
};

// Between two steps, in place of transaction_pause. `has_advanced`: as in the slice. 0, which is
// the only answer for an inode without a slice; or -ERESTART, which the caller passes on. Waits.
int work_slice_pause(struct inode *inode, bool has_advanced);
// The same for work that keeps its own place, and whose steps must not see the slice.
int work_slice_step(struct work_slice *slice, struct volume *volume, bool has_advanced);

// `locks` for work that holds no lock set. It is only to be looked at.
struct lock_set work_slice_freeze_lock(struct volume *volume);

// What is left for background work once the mount ends. A step that has to fetch a group from a
// busy node costs that node's write-back. At a restart the next worker continues, and guests wait.
struct final_steps {
    uint64_t end_count;   // of the caller's steps
    uint64_t end_wait_ns; // of this node's waits for groups
};

struct final_steps final_steps_begin(const struct volume *volume, uint64_t step_count);
bool final_steps_are_over(const struct final_steps *steps, const struct volume *volume,
                          uint64_t step_count);
