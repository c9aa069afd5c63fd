// SPDX-License-Identifier: Apache-2.0
// What was found below sound shared nodes, so that the next file that has one need not read it.
// At 384 MiB, or some six million nodes, it begins to forget leaves. Pure.
#pragma once

#include <stdbool.h>
#include <stdint.h>

// Positions are file blocks. Of nothing, the first is UINT64_MAX and the end is 0.
struct subtree {
    uint64_t block : 48; // of its top node
    uint8_t level : 4;
    uint8_t first_kind : 4; // of its first key
    bool has_unwritten;     // that no mark inside it hides
    uint64_t key_first, key_end;
    uint64_t written_first, written_end;
    uint64_t block_count; // nodes and written blocks
};

// Zeroed it is empty.
struct subtree_cache {
    struct subtree_shard *shards;
};

void subtree_cache_deinit(struct subtree_cache *cache);
// Forgets a part, of less than a MiB. False if it was empty.
bool subtree_cache_shrink(struct subtree_cache *cache);
void subtree_cache_put(struct subtree_cache *cache, const struct subtree *subtree);
// NULL if unknown. Valid until the next put.
const struct subtree *subtree_cache_find(const struct subtree_cache *cache, uint64_t block);
