// SPDX-License-Identifier: Apache-2.0
// Paying the debts of a map tree, and making its nodes private (rule 93). While a file has debts,
// the counts of its blocks may be too low: it must neither lower them nor trust them.
//
// LOCK_INODE is held EXCLUSIVE. All functions wait, and accept an inode without a map tree.
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "fs/structures/extent_map.h"

// 0; -ERESTART (work_slice.h); -ENOSPC and other errors.
int map_debts_pay_all(struct inode *inode);

// Whether the groups count this file as an owner of `run`, a shared or a past extent.
int map_debts_is_counted(struct inode *inode, const struct extent *run, bool *is_counted);

// Takes over the shared nodes above the extent at `file_block` that have no other owner, which
// needs no space. `*is_private`: none is left, and there are no debts, so the extent's counts tell
// whether it has other owners. Only if `may_wait` does it pay debts and wait for other nodes.
int map_debts_take_over(struct inode *inode, uint64_t file_block, bool may_wait, bool *is_private);
// Gives that extent a private leaf, by copies if need be. 0; -ENOSPC. `frees`: for a caller that
// frees space in the end.
int map_debts_own_leaf(struct inode *inode, uint64_t file_block, bool frees);
// The same for a write that was acknowledged before the leaf was shared. It may draw on the map
// reserve.
int map_debts_own_promised_leaf(struct inode *inode, uint64_t file_block);
