// SPDX-License-Identifier: Apache-2.0
// The metadata blocks that a check has read, each once, together with the others of their owner: an
// inode and the nodes of its tree. Pure.
#pragma once

#include <stddef.h>
#include <stdint.h>

struct seen_block {
    uint64_t owner; // as its header says
    uint64_t block;
};

struct seen_blocks {
    struct seen_block *blocks;
    size_t count, capacity;
};

void seen_blocks_deinit(struct seen_blocks *seen);
void seen_blocks_add(struct seen_blocks *seen, uint64_t owner, uint64_t block);
// By owner, then by block; what was read twice stands there once. After the last one was added.
void seen_blocks_sort(struct seen_blocks *seen);
