// SPDX-License-Identifier: Apache-2.0
// What a node learns about a lock that changes hands again and again, and the two uses of it: a
// minimum hold time (rule 66), and asking for the exclusive right at once. For fs/locks alone.
//
//   no hold   A: create ─ release      B: create ─ release      A: create ─ release
//   hold      A: create create create ... ─ release      B: create create create ... ─ release
//
// A hold only delays a callback, as a slow network could. It ends at a fixed time after the grant,
// or earlier when the lock is idle. Where nodes wait for each other's results, every hold ends idle
// and gains nothing, so each such hold is followed by more callbacks that are obeyed at once.
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "base/lock_name.h"
#include "base/runtime/environment.h"
#include "fs/locks/lock_service.h"

struct cluster_lock;
struct lock_table;

enum { LOCK_CONTENTIONS = 251 };

// It outlives the lock's object, which is freed with the right. Locks that share an entry of the
// table replace each other.
struct lock_contention {
    struct environment_timer timer; // first; armed during a hold
    struct lock_name name;
    struct cluster_lock *lock; // NULL while the lock has no object
    uint64_t asked_ns, granted_ns, used_ns, called_back_ns, demoting_ns, demoted_ns;
    bool is_background;        // its last use
    uint64_t release_cost_ns;  // the shortest release after a change; 0: not measured
    unsigned skip_count;       // callbacks to obey at once before the next hold
    unsigned skip_count_last;  // its value after the last hold
    bool has_returned;         // this node asked again soon after it gave the lock up
    bool was_judged;           // a hold has ended since it first did
    bool was_held_exclusively; // since the grant
    bool expects_change;
};

// Events in the life of a lock. Each does nothing for a lock that is not contended.
void lock_contention_attach(struct cluster_lock *lock); // its object is new
void lock_contention_detach(struct cluster_lock *lock); // its object is freed
void lock_contention_note_request(struct cluster_lock *lock);
void lock_contention_note_grant(struct cluster_lock *lock);
void lock_contention_note_use(struct cluster_lock *lock, bool is_exclusive);
void lock_contention_note_demotion(struct cluster_lock *lock); // it begins, and ends any hold
void lock_contention_note_demoted(struct cluster_lock *lock);

// Another node begins to wait. May start a hold: the lock is in STATE_DELAYING until it ends, and
// is then pumped.
void lock_contention_note_callback(struct cluster_lock *lock);

// What to request for a waiter that needs `needed`: the same, or more.
enum lock_right lock_contention_choose_right(struct cluster_lock *lock, enum lock_right needed);
