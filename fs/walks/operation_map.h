// SPDX-License-Identifier: Apache-2.0
// The written extents of a file, for the listing of changed blocks (fs/protocol/map_request.h).
#pragma once

#include <stdint.h>

struct lunfs_map_page;
struct volume;

// Fills the page from its `offset` on. `other` is 0, or an inode: a subtree that both maps share is
// then one row, and is not read. Both are regular files. Waits.
int operation_read_map(struct volume *volume, uint64_t inode, uint64_t other,
                       struct lunfs_map_page *page);
