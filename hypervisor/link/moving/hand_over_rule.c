// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/link/moving/hand_over_rule.h"

#include "base/sabotage.h"

enum hand_over_outcome hand_over_combine(enum hand_over_outcome a, enum hand_over_outcome b)
{
    return a == HAND_OVER_LOST || b == HAND_OVER_OURS ? a : b;
}

enum hand_over_outcome
hand_over_decide(unsigned disk_count,
                 enum hand_over_outcome (*take)(void *context, unsigned first, unsigned end),
                 void *context)
{
    unsigned deciding = disk_count == 0 || SABOTAGE(hand_over_all_at_once) ? disk_count : 1;
    enum hand_over_outcome outcome = take(context, 0, deciding);
    if (outcome == HAND_OVER_OURS)
        outcome = take(context, deciding, disk_count);
    return outcome == HAND_OVER_OPEN && SABOTAGE(hand_over_runs_unsure) ? HAND_OVER_OURS : outcome;
}
