// SPDX-License-Identifier: Apache-2.0
// Frees the map tree of an inode that is durably dead, in many transactions. After a crash it
// continues where it was. Subtrees that other files keep are not read.
#pragma once

struct inode;

// Pays its debts first. LOCK_INODE is held EXCLUSIVE. Does nothing without a map tree.
// -ENOSPC if something is left because a reference tree lacks a node; -ERESTART (work_slice.h).
// Waits.
int map_free(struct inode *inode);
