// SPDX-License-Identifier: Apache-2.0
// One node's part while a LUN leaves the volume (rule 44; docs/internals/volumes.md has the
// timelines): what the node writes to that LUN is noted, and copied to the one that takes its
// place.
//
//   noted, once the write has ended ─► taken ─► read ─► written over there ─► read again: changed?
//     ▲                                                                          └─ yes: noted ─┐
//     └─────────────────────────────────────────────────────────────────────────────────────────┘
//
// Nobody keeps others from writing meanwhile. A copy that is older than a write is either seen to
// be so in the second look, or has landed before the write ended, and then the writer's copy comes
// after it. So both LUNs hold the same when all writes have ended and nothing is noted any more:
// when LOCK_FREEZE is held EXCLUSIVE, for it goes only when nothing is noted here.
//
// On the core's thread.
#pragma once

#include <stdbool.h>
#include <stdint.h>

struct lun_copier;
struct volume;

struct lun_copier *lun_copier_new(struct volume *volume);
void lun_copier_stop(struct lun_copier *copier); // waits
void lun_copier_free(struct lun_copier *copier);
// volume->move was set: copies what is noted until it is not any more. Does not wait.
void lun_copier_start(struct lun_copier *copier);

// Copies blocks that may differ, whoever wrote them. 0; -ESTALE: the move is over; or an error,
// with which the copier has failed unless it is a medium error. Waits.
int lun_copier_copy(struct lun_copier *copier, uint64_t block, uint64_t count);
// Where the volume's `block` is copied to. 0: it is not, for it stands on another LUN, or falls
// into a hole of an indirect one. `*count` is cut to the blocks that go with it.
uint64_t lun_copier_target(const struct volume *volume, uint64_t block, uint64_t *count);
// volume->move was changed: until no copy of before is under way.
void lun_copier_wait(struct lun_copier *copier);
// Whether something could not be copied: the other LUN is of no use then, and no beat tells of it
// any more.
bool lun_copier_has_failed(const struct lun_copier *copier);

// Before LOCK_FREEZE goes: all that this node wrote is on both LUNs, durable; or all others can
// read that it is not. Waits.
void lun_copier_settle(struct lun_copier *copier);
