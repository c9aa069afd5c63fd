// SPDX-License-Identifier: Apache-2.0
#include "fs/check/overlaps.h"

#include <stdlib.h>

#include "base/check.h"
#include "base/memory.h"

void overlaps_deinit(struct overlaps *overlaps)
{
    free(overlaps->overlaps);
    *overlaps = (struct overlaps){.count = 0};
}

// Of two files that have a block one may say that it is shared.
static enum space_use use_of(const struct space_run *run)
{
    return space_run_use(run) == SPACE_SHARED ? SPACE_DATA : space_run_use(run);
}

void overlaps_add(struct overlaps *overlaps, uint64_t block, uint64_t count,
                  const struct space_run *first, const struct space_run *second)
{
    if (overlaps->count == overlaps->capacity) {
        overlaps->capacity = overlaps->capacity == 0 ? 16 : overlaps->capacity * 2;
        overlaps->overlaps =
            memory_resize(overlaps->overlaps, overlaps->capacity, sizeof(*overlaps->overlaps));
    }
    overlaps->overlaps[overlaps->count++] = (struct overlap){
        .block = block,
        .count = count,
        .uses = {use_of(first), use_of(second)},
        .owners = {space_run_owner(first), space_run_owner(second)},
        .are_shared = {space_run_use(first) == SPACE_SHARED, space_run_use(second) == SPACE_SHARED},
    };
}
