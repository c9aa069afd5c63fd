// SPDX-License-Identifier: Apache-2.0
// Clones that share the source's map tree (docs/internals/shared-maps.md). LOCK_INODE of each file
// is held, EXCLUSIVE to change.
#pragma once

#include <stdbool.h>

struct inode;
struct open_inode;

// Whether the file is large enough for a map tree, and has none that can be shared yet. `open` may
// be NULL, here and below.
bool map_clone_needs_preparing(const struct open_inode *open, const struct inode *inode);
// One short step of that, on a volume that allows it. Waits.
int map_clone_prepare_some(struct open_inode *open, struct inode *inode);

// Whether `to`, which has no extents, can share the map of `from`.
bool map_clone_is_possible(const struct open_inode *from_open, const struct inode *from,
                           const struct inode *to);
// `to` gets the map and the size of `from`, in one transaction. Both are drained and flushed. `to`
// must stay locked until a checkpoint has followed (rule 91). 0; -ENOSPC; -EDQUOT unless
// `is_allowed`. Waits.
int map_clone(struct inode *from, struct inode *to, bool is_allowed);
