// SPDX-License-Identifier: Apache-2.0
// For each block, the owners that its group has recorded and that the check has not found. These
// missing owners are behind damage.
#pragma once

#include <stddef.h>
#include <stdint.h>

struct check;

// An owner that was found later: in a node to which no pointer leads any more.
struct owner_claim {
    uint64_t block, count;
};

struct owner_claims {
    struct owner_claim *all;
    size_t count, capacity;
};

void owner_claims_add(struct owner_claims *claims, uint64_t block, uint64_t count);

// Blocks with the same balance. A step ends where the next one begins.
struct owner_step {
    uint64_t block;
    int64_t missing;     // negative if too many were found
    bool is_taken;       // free, or the exclusive property of something that was reached
    bool is_reached;     // taken, or shared by something that was reached
    bool is_shared_node; // that was reached
    bool is_uncounted;   // the group may have recorded more owners
};

struct owner_balance {
    struct owner_step *steps; // the first begins at block 0
    size_t count;
};

// After the passes. A tallied group adds up, so its blocks have no missing owners.
void owner_balance_init(struct owner_balance *balance, const struct check *check,
                        const struct owner_claims *claims);
void owner_balance_deinit(struct owner_balance *balance);

// Of a range: the extremes of `missing`, and whether a flag holds for any of its blocks.
struct owner_view {
    int64_t missing_min, missing_max;
    bool is_taken, is_reached, is_uncounted;
};

struct owner_view owner_balance_view(const struct owner_balance *balance, uint64_t block,
                                     uint64_t count);
// The sum of all missing owners. No file can have more blocks in nodes that are destroyed.
// UINT64_MAX if the recorded counts are not all known.
uint64_t owner_balance_unexplained(const struct owner_balance *balance);
