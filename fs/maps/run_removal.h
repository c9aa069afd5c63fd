// SPDX-License-Identifier: Apache-2.0
// Takes runs out of an inode's map and gives them back to their groups, in one transaction.
// LOCK_INODE is held EXCLUSIVE, and no I/O to them is under way (rule 3). All functions wait.
#pragma once

#include "fs/structures/extent_map.h"
#include "fs/structures/transaction.h"

// What the groups' side of it costs.
void run_removal_add_cost(struct transaction *t, const struct extent_removal *removal);
// As much of the plan as one transaction can do; `removal` becomes that.
int run_removal_apply(struct transaction *t, struct inode *inode, struct extent_removal *removal);

// The same as the whole change of a transaction, whose context this is.
struct removal_step {
    struct inode *inode;
    struct extent_removal plan, applied;
};
int run_removal_change(struct transaction *t, void *context);

// One transaction for the first runs of `removal`, which lie anywhere in one of the inode's trees
// and in one group, and are counted (rule 93). It becomes what was removed; `has_more` then says
// that the front of its last run is left. -ENOSPC: not even the first could be.
int run_removal_of_scattered(struct inode *inode, struct extent_removal *removal);
