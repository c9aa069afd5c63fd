// SPDX-License-Identifier: Apache-2.0
// A file that has links is on an orphan list while work on it is deferred (rule 135): a truncation,
// or debts and past blocks. The latter are recorded as a truncation that cuts nothing
// (FORMAT_TRUNCATE_NOTHING), so a program that does not know of them only takes the mark away.
//
// LOCK_INODE is held, EXCLUSIVE for a change. Changes take LOCK_ORPHANS, and wait.
#pragma once

#include <stdbool.h>
#include <stdint.h>

struct inode;
struct lock_set;
struct volume;

enum orphan_mark { ORPHAN_MARK_NONE, ORPHAN_MARK_TRUNCATION, ORPHAN_MARK_PAST };

// NONE for a file without links.
enum orphan_mark orphan_mark_of(const struct inode *inode);
// Puts a file that has links and no mark on this node's list. 0; -ENOSPC and other errors.
int orphan_mark_add_past(struct inode *inode);
int orphan_mark_remove(struct inode *inode);

// Whether a change of that slot's list would get its lock at once.
bool orphan_mark_list_is_free(struct volume *volume, uint32_t slot);
// Adds that lock to `set`, within `inode->patience`. After an error the set holds nothing. Waits.
int orphan_mark_lock_list(const struct inode *inode, struct lock_set *set, uint32_t slot);
