// SPDX-License-Identifier: Apache-2.0
// A flag in the inode: a node may have write-intent records for this file (rule 76).
//
// Records exist only while their node has LOCK_INODE exclusively. The flag is durable before the
// first one is acknowledged, and is removed before that lock goes. A node that gets the lock and
// finds the flag therefore knows that the previous holder has died, and may return for its blocks:
//
//   n1  flag ─ commit ─ first writes ─ dies ─────────────────────────── redeems them ─ no flag
//   n2                                       snapshot, read, close: the spare blocks stay
//                                            defragmentation: refused
//
// A node that writes the file takes the flag over. The flag is part of the holder's mark
// (fs/operations/holder_mark.h), so a disk with an owner has none: its claim keeps others away.
// LOCK_INODE is held, EXCLUSIVE for a change.
#pragma once

#include <stdbool.h>

struct disk_claim;
struct inode;
struct open_inode;

bool intent_flag_is_set(const struct inode *inode);
// Whether the flag is another incarnation's. `open` may be NULL.
bool intent_flag_is_foreign(const struct open_inode *open, const struct inode *inode);
// Puts the flag into a mark that is about to be written.
void intent_flag_encode(struct disk_claim *claim, bool is_set);

// Before a record is added. The write then owes the commit. 0 or an error of the volume. Waits.
int intent_flag_raise(struct open_inode *open, struct inode *inode);
// After a flush, before the lock goes or the file is closed. If it fails the flag stays, as after a
// crash. Waits.
void intent_flag_end(struct open_inode *open, struct inode *inode);
