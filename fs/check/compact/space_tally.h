// SPDX-License-Identifier: Apache-2.0
// Tells whether a group's space adds up, but not where it does not, without keeping its runs. Pure.
//
// For each block, its owners (being free is one) less its debts must equal its reference count, or
// 1 without one. Each run adds H(end) - H(start) to a sum, where H is a keyed hash of 64 bits, so
// it does not matter how the runs are cut or ordered. A sum cannot show that an owner who takes a
// block for its own has it alone, so the ranges with a reference count are kept as well. That
// leaves one fault unseen until the debt is paid: such an owner beside another, whom a debt
// cancels.
#pragma once

#include "fs/check/compact/range_list.h"

// Zeroed, with a key, it is empty. Blocks count from the group's first.
struct space_tally {
    const uint8_t *key; // 16 bytes
    uint64_t sum;
    struct range_list referenced;
    bool is_wrong;
};

void space_tally_deinit(struct space_tally *tally);
// Ascending, without overlaps.
void space_tally_add_reference(struct space_tally *tally, uint32_t start, uint32_t count,
                               uint64_t owners);
// After the last reference.
void space_tally_add_exclusive(struct space_tally *tally, uint32_t start, uint32_t count);
// `owners` is -1 for a debt.
void space_tally_add_shared(struct space_tally *tally, uint32_t start, uint32_t count, int owners);
bool space_tally_adds_up(const struct space_tally *tally, uint32_t group_blocks);
