// SPDX-License-Identifier: Apache-2.0
// Proposes live migrations that even out the hosts' load.
//
// A VM, with those that belong to it, moves only if all of this holds:
//
//   - its host uses at least REBALANCE_BUSY_PERCENT of some resource
//   - the destination uses less of that by at least the threshold, before the move
//   - afterwards the destination uses less of everything that grew than the source used of that
//   - no more of its preferences are broken there
//   - the sum of the squares of all usages falls by a minimum
//
// That sum can only fall, so under a steady load no sequence of plans returns to an earlier state.
// The threshold and the minimum keep noise from undoing a move.
#pragma once

#include "hypervisor/manage/placement/model.h"

enum { REBALANCE_BUSY_PERCENT = 50 };

struct rebalance_move {
    size_t vm; // its group moves with it
    int from, to;
    enum model_resource resource;       // that the source is short of
    int from_percent[2], to_percent[2]; // of that resource, before and after
};

// Fills in at most `moves_max` moves, to be made in this order, and returns their number. No VM
// moves twice, and each move keeps all rules.
size_t rebalance_plan(const struct model *model, int threshold_percent,
                      struct rebalance_move *moves, size_t moves_max);
