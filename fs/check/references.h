// SPDX-License-Identifier: Apache-2.0
// How many files own which blocks of a group: as the group says, and as the files' extents add up.
// Pure.
#pragma once

#include <stdbool.h>
#include <stdint.h>

struct space_group;

struct reference_run {
    uint32_t start; // from the group's first block
    uint32_t count;
    uint64_t owners; // 2 at least; 0: debts cancel all its owners, which is wrong
};

// Ascending, without overlaps; what no run covers has one owner at most.
struct reference_runs {
    struct reference_run *runs;
    uint32_t count, capacity;
};

void reference_runs_deinit(struct reference_runs *runs);
// Behind the last one; in one run with it if it continues it with the same owners.
void reference_runs_add(struct reference_runs *runs, uint64_t start, uint64_t count,
                        uint64_t owners);

// What the shared blocks and the debts in a sorted group add up to. `runs` is set anew.
void reference_runs_of_files(const struct space_group *group, struct reference_runs *runs);

bool reference_runs_have_ownerless(const struct reference_runs *runs, uint64_t start, uint64_t end);

// The first blocks at or behind `from` of which the two say something else; false: there are none.
struct reference_difference {
    uint64_t start, end;
    uint64_t owners[2];
};
bool reference_runs_differ(const struct reference_runs *a, const struct reference_runs *b,
                           uint64_t from, struct reference_difference *difference);
