// SPDX-License-Identifier: Apache-2.0
// Who runs the event loop's code: its own thread, the owner, or a visitor while the owner sleeps.
// A visitor never waits for the lock, and gets it only if the owner does not want it.
//
//   owner   turn ── offer ── sleeps ················ woken ── reclaim: waits ── turn
//   visitor                        try ── turn ── leave    try ── turn ───── leave
#pragma once

#include <semaphore.h>
#include <stdatomic.h>
#include <stdbool.h>

struct turn_lock {
    sem_t free;
    _Atomic bool owner_waits;
    bool is_offered; // the owner's alone
};

// The owner has it at first.
void turn_lock_init(struct turn_lock *lock);
void turn_lock_deinit(struct turn_lock *lock);

// Owner.
void turn_lock_offer(struct turn_lock *lock);
// Owner: waits until a visitor has left. Does nothing if the owner has the lock.
void turn_lock_reclaim(struct turn_lock *lock);

// Any other thread. After true it must leave.
bool turn_lock_try(struct turn_lock *lock);
void turn_lock_leave(struct turn_lock *lock);
// Visitor that has woken the owner: returns when the owner is in turn_lock_reclaim.
void turn_lock_wait_for_owner(struct turn_lock *lock);
