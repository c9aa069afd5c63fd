// SPDX-License-Identifier: Apache-2.0
// What a file shares although the reference counts do not say so yet: the children of its debts'
// nodes (rule 93). A running guest nearly always has debts, and one near the root hides the sharing
// of most of its disk. For figures only: nothing may be written or freed on this evidence.
#pragma once

#include <stdbool.h>
#include <stdint.h>

struct inode;
struct volume;

// It begins as zeros.
struct owed_counts {
    void *nodes, *file_blocks;         // tsearch(3) trees of ranges
    uint64_t last_sequence, last_node; // of the newest debt that is known
};

// Waits.
void owed_counts_deinit(struct owed_counts *owed, struct volume *volume);
// Learns of a few more debts, under LOCK_INODE. 0: all are known; -EAGAIN; other errors. Waits.
int owed_counts_update(struct owed_counts *owed, struct inode *inode);
// The leaf of a debt from which the shared extent at `file_block` has come, or 0.
uint64_t owed_counts_find_leaf(const struct owed_counts *owed, uint64_t file_block);
// Whether the node has other owners, or will have them counted; false for 0. No lock is held.
// Waits.
int owed_counts_is_shared(const struct owed_counts *owed, struct volume *volume, uint64_t node,
                          bool *is_shared);
