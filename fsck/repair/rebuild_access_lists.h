// SPDX-License-Identifier: Apache-2.0
// The access control lists among the items of an inode that is written anew.
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "fsck/repair/tree_build.h"

// Whole attributes: none of their chunks is missing. Takes out lists that are not valid, which
// `xattr_count` follows; an access list and `mode` that differ keep what both of them grant.
// Whether anything changed.
bool rebuild_access_lists(struct tree_build_items *items, uint32_t *mode, uint32_t *xattr_count);
