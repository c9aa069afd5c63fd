// SPDX-License-Identifier: Apache-2.0
// One way to break a populated volume for each problem that fsck.lunfs can find.
#pragma once

#include "tests/wreck/populate.h"

struct wreck {
    const char *problem; // as in fs/check/problems.def
    // Breaks it; returns the block that fsck.lunfs must name.
    uint64_t (*break_it)(struct image *image, const struct places *places);
};

// The tables, each closed by a NULL problem.
extern const struct wreck wrecks_volume[];
extern const struct wreck wrecks_files[];
extern const struct wreck wrecks_quotas[];
extern const struct wreck wrecks_maps[];

// After the repair of any wreck: NULL, or what the files with map trees have lost needlessly.
const char *wrecks_maps_judge(const struct wreck *wreck, const struct image *image,
                              const struct places *places);

// The number-th; NULL behind the last one.
const struct wreck *wreck_at(size_t number);
