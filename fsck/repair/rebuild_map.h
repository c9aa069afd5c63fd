// SPDX-License-Identifier: Apache-2.0
// Takes out of one inode's map tree what cannot stay. Only the nodes on the way to such a place are
// written anew, for this file alone, so all other subtrees stay shared. The reference counts are
// left to the last stage.
#pragma once

#include "fsck/repair/rebuild.h"
#include "fsck/repair/tree_build.h"

// `build` has the map's root, which is replaced. 1 if it was, 0 if all stays, or -ENOSPC.
int rebuild_map(const struct rebuild_request *request, uint64_t released_end,
                struct tree_build *build);
