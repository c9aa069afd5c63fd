// SPDX-License-Identifier: Apache-2.0
// The node that runs a VM's disk takes its LOCK_INODE back soon after another node has used it, and
// not only for the guest's next write, when that node may be out of reach:
//
//   n1  reads: LOCK_INODE SHARED ──────────── released ── the network fails
//   n2  EXCLUSIVE ─► SHARED ── 50 ms ── asks ── EXCLUSIVE ────────────────── the guest writes
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/runtime/environment.h"

struct volume;

struct lost_lock {
    uint64_t number; // of the disk
    uint64_t due_ns; // boot clock: it is not requested before
};

struct owned_locks {
    struct environment_timer timer; // first; armed while `count` is not 0
    struct volume *volume;
    bool (*is_owned)(struct volume *volume, uint64_t number);
    struct lost_lock *lost;
    size_t count;
    bool is_stopped;
};

void owned_locks_init(struct owned_locks *owned, struct volume *volume,
                      bool (*is_owned)(struct volume *volume, uint64_t number));
// Frees it, and nothing more is requested.
void owned_locks_stop(struct owned_locks *owned);
// The exclusive lock of a disk that this node owns is going. Does not wait. `is_patient`: it is
// requested after 5 s instead.
void owned_locks_note_loss(struct owned_locks *owned, uint64_t number, bool is_patient);
