// SPDX-License-Identifier: Apache-2.0
// Reads and writes the fence history (fs/format/fence_history.h) on a volume's first LUN.
// `scheduler` is that of the caller's coroutine, or NULL in a tool. Both functions wait.
#pragma once

#include "fs/format/fence_history.h"

// Merges the blocks of all slots into `history`. A block that is not valid counts as empty.
// 0, or the -errno of the first read that failed; the slots after it are not read.
int fence_history_load(struct fence_history *history, struct block_device *device,
                       struct scheduler *scheduler, const struct geometry *g);

// Durably replaces the block of `slot`, which must be the caller's own. `history` is copied before
// the first wait. 0 or -errno.
int fence_history_save(const struct fence_history *history, struct block_device *device,
                       struct scheduler *scheduler, const struct geometry *g, uint32_t slot);
