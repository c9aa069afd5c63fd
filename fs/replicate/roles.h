// SPDX-License-Identifier: Apache-2.0
// How a directory changes its role. A replica has no files, only snapshots, so nothing can start or
// change it. All functions need the lock; false comes with the reason in `replicated->why`.
//
//   primary ─► demoting ─► replica      an interrupted demotion is undone
//   replica ─► promoting ─► primary     an interrupted promotion is completed by the next
#pragma once

#include "fs/replicate/replicated.h"

// Undoes an interrupted demotion. The first step after taking the lock.
bool roles_recover(struct replicated *replicated);
// Makes the directory a replica. Its files become the snapshot replaced-*, which is also the seed.
bool roles_demote_keeping(struct replicated *replicated);
// Makes it a replica if its files are the same as in `state`, and notes the handover as open.
bool roles_demote_unchanged(struct replicated *replicated, const char *state);
// Gives a replica the files of `state`, and makes it primary.
bool roles_promote(struct replicated *replicated, const char *state, bool is_forced);
// Before a demotion: no VM that stays at this site uses one of the directory's files (rule 75).
bool roles_check_users(const struct replicated *replicated);
// Adds the member "stray" if a replica has a file, which would prevent its promotion.
void roles_add_stray(const struct replicated *replicated, struct json_object *object);
