// SPDX-License-Identifier: Apache-2.0
// Free space goes back to a thin LUN, in the background (docs/internals/volumes.md). For
// allocator*.c alone, but for the trim.
//
//   freed ─► durable ─► noted ······ some time later, one piece after the other:
//     not frozen ─► LOCK_AG, if nobody has it ─► what is still free of it, and not busy ─► busy
//     ─► lock let go ─► discard ─► free again ─► a rest as long as it took
//
// What is noted is only worth a look: it may be given out at any time, and then it is not
// discarded. What is on its way is busy, so nobody gets it before it is over; a group's lock does
// not go before it either (rules 4 and 31). What is noted and not on its way is forgotten with the
// lock: a trim finds it.
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "fs/locks/lock_service.h"

struct allocator;
struct allocator_group;
struct cluster_lock;
struct discarder;
struct volume;

struct discarder *discarder_new(struct allocator *allocator);
// Nothing is on its way any more when it returns, and nothing more comes. Waits.
void discarder_stop(struct discarder *discarder);
void discarder_free(struct discarder *discarder);

// These blocks have become free, durably. Does not wait.
void discarder_note(struct discarder *discarder, uint32_t group, uint64_t block, uint64_t count);
// The group's lock goes: waits for what is on its way, and forgets the rest.
void discarder_quiesce(struct volume *volume, struct cluster_lock *lock, enum lock_right keep);

// --- trim ----------------------------------------------------------------------------------------

struct trim_status {
    bool is_running;
    uint32_t group, group_count; // that it looks at
    uint64_t block_count;        // given back so far
    // Of this node's last trim. -ENODATA: there was none. -EOPNOTSUPP: some LUN takes no discards.
    int ended;
};
// Begins to give back all free space, also in groups that others use. 0; -EALREADY: one is under
// way; -EROFS.
int trim_start(struct volume *volume);
// The same for the groups from `first` to before `end`.
int trim_start_groups(struct volume *volume, uint32_t first, uint32_t end);
void trim_stop(struct volume *volume); // soon
void trim_status_get(const struct volume *volume, struct trim_status *status);
