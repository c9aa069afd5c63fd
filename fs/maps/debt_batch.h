// SPDX-License-Identifier: Apache-2.0
// Pays the oldest debts of a map tree (rule 93). The counts of a batch are changed in the order of
// their addresses, so that each group's lock is fetched once, and each leaf of its reference tree
// is changed once. LOCK_INODE is held EXCLUSIVE during a step, and may go between two.
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "fs/maps/counted_blocks.h"

struct batch_debt;
struct batch_run;
struct geometry;
struct inode;

// It begins as zeros.
struct debt_batch {
    enum { DEBTS_GATHERING, DEBTS_ASKING, DEBTS_RAISING, DEBTS_ENDING } phase;
    struct batch_debt *debts; // oldest first
    struct batch_run *runs;   // of their nodes
    size_t debt_count, run_count;
    size_t next; // debt or run, by the phase
};

// It is zeros again afterwards.
void debt_batch_end(struct debt_batch *batch);
// A few reads or one transaction. 0; -ENOENT: the batch is done, and if its `debt_count` is 0 the
// inode has no debts; -EINPROGRESS if `inode->patience` has run out; -ENOSPC and other errors.
// Waits.
int debt_batch_step(struct debt_batch *batch, struct inode *inode);
void debt_batch_look_ahead(const struct debt_batch *batch, const struct geometry *g,
                           struct counted_blocks *blocks);
