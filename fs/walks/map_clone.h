// SPDX-License-Identifier: Apache-2.0
// Clones that share the source's map tree (docs/internals/shared-maps.md). LOCK_INODE of each file
// is held, EXCLUSIVE to change.
#pragma once

#include <stdbool.h>
#include <stdint.h>

struct inode;
struct open_inode;

// Whether copying its map would take longer than sharing it.
bool map_clone_is_large(const struct inode *inode);
// Whether the file is large, and has no map tree that can be shared yet. One whose writer is away
// also needs a map reserve for that (rule 94). `open` may be NULL, here and below. Waits.
bool map_clone_needs_preparing(const struct open_inode *open, struct inode *inode);
// One short step of that, on a volume that allows it. 0; -ENOSPC and other errors. Waits.
int map_clone_prepare_some(struct open_inode *open, struct inode *inode);

// Whether `to`, which has no extents, can share the map of `from`. Waits.
bool map_clone_is_possible(const struct open_inode *from_open, struct inode *from,
                           const struct inode *to);
// The node whose count that raises; 0 if there is none. 0 or an error. Waits.
int map_clone_find_node(struct inode *from, uint64_t *node);
// `to` gets the map and the size of `from`, in one transaction. Both are drained and flushed. `to`
// must stay locked until a checkpoint has followed (rule 91). 0; -ENOSPC; -EDQUOT unless
// `is_allowed`. Waits.
int map_clone(struct inode *from, struct inode *to, bool is_allowed);
