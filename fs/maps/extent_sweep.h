// SPDX-License-Identifier: Apache-2.0
// Removes extents whose order does not matter: past ones, and those of a dying map. They are taken
// in batches that are sorted by address, so that each group's lock is fetched once for a batch, and
// each leaf of its reference tree is changed once.
//
// LOCK_INODE is held EXCLUSIVE during a call, and may go between two steps. The groups count the
// inode as an owner of all extents in the range (rule 93), and no I/O thread reads them.
#pragma once

#include "fs/maps/counted_blocks.h"
#include "fs/structures/extent_map.h"

// One batch. It begins as zeros.
struct extent_sweep {
    struct extent *runs;
    size_t count, next;
    uint64_t gathered_end;
    bool is_gathered;
    bool lacks_space; // a run was passed over for that
    bool has_removed;
};

// It is zeros again afterwards.
void extent_sweep_end(struct extent_sweep *sweep);
// A few reads or one transaction, for the first extents that begin in [first, end). The range may
// differ from step to step. 0; -ENOENT: the batch is done; or an error, as of debt_batch_step.
// Waits.
int extent_sweep_step(struct extent_sweep *sweep, struct inode *inode, uint64_t first,
                      uint64_t end);
void extent_sweep_look_ahead(const struct extent_sweep *sweep, const struct geometry *g,
                             struct counted_blocks *blocks);

// All extents that begin in the range. -ENOSPC if some are left for lack of a node; -ERESTART
// (work_slice.h). Sets `*has_removed` if any has gone. Waits.
int extent_sweep_all(struct inode *inode, uint64_t first, uint64_t end, bool *has_removed);
