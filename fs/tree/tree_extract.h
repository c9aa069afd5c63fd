// SPDX-License-Identifier: Apache-2.0
// Moves a range of keys into another tree. Only the nodes at its two ends are read and changed.
#pragma once

#include "fs/tree/tree.h"

// The items of `from` in [first, end) go to `to`, which is empty and has the same owner and lock.
// Its root gets one child, if there are any. No node is freed. Waits.
int tree_extract(struct tree *from, struct tree *to, struct journal_handle *handle,
                 struct tree_key first, struct tree_key end);
struct tree_cost tree_extract_cost(const struct tree *from);
