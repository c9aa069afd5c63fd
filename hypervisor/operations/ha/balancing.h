// SPDX-License-Identifier: Apache-2.0
// Measures the load of the hosts, plans migrations (hypervisor/manage/placement/rebalance.h), and
// makes them.
#pragma once

#include "hypervisor/manage/placement/rebalance.h"
#include "hypervisor/operations/power/migration.h"
#include "hypervisor/store/locks.h"

enum { BALANCING_MOVES_MAX = 1000 };

struct balancing {
    // The wish. The rest is zeroed.
    struct inventory_wish wish;
    uint64_t threshold, moves_max;
    bool will_apply;

    struct store_lock lock;
    struct cib cib; // unread if Pacemaker does not run here
    struct inventory *inventory;
    struct rebalance_move moves[BALANCING_MOVES_MAX];
    size_t count;
};

// False with one sentence in `why`, and with CODE_BUSY if another is about to apply its plan.
// balancing_end is due in either case.
bool balancing_plan(struct balancing *plan, struct text *why);
// Each migration that fails is told as a cause. False with one sentence in `why`.
bool balancing_apply(struct balancing *plan, const struct migration *migration, struct text *why);
void balancing_end(struct balancing *plan);
