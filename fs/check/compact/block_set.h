// SPDX-License-Identifier: Apache-2.0
// A set of block numbers in about two bytes each: for each region of 65,536 blocks, a sorted array
// of offsets. Pure.
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

// Zeroed it is empty.
struct block_set {
    struct block_set_region ***zones; // by the high bits, then by the middle ones; NULL: empty
    size_t zone_count;
};

void block_set_deinit(struct block_set *set);
// Whether it is new. `block` is below FORMAT_BLOCK_COUNT_MAX.
bool block_set_add(struct block_set *set, uint64_t block);
bool block_set_has(const struct block_set *set, uint64_t block);
