// SPDX-License-Identifier: Apache-2.0
// Many small hash tables, because a scrub must not stop the daemon to rehash a large one (rule P4).
#include "fs/check/compact/subtree_cache.h"

#include <stdlib.h>

#include "base/memory.h"

enum { SHARD_COUNT = 1024, SLOTS_MIN = 4, SLOTS_MAX = 8192 };

struct subtree_shard {
    struct subtree *slots; // block 0: empty
    uint32_t count, slot_count;
};

void subtree_cache_deinit(struct subtree_cache *cache)
{
    for (size_t i = 0; cache->shards != NULL && i < SHARD_COUNT; i++)
        free(cache->shards[i].slots);
    free(cache->shards);
    cache->shards = NULL;
}

bool subtree_cache_shrink(struct subtree_cache *cache)
{
    for (size_t i = 0; cache->shards != NULL && i < SHARD_COUNT; i++) {
        if (cache->shards[i].slots == NULL)
            continue;
        free(cache->shards[i].slots);
        cache->shards[i] = (struct subtree_shard){.count = 0};
        return true;
    }
    return false;
}

static uint32_t hash_of(uint64_t block)
{
    return (uint32_t)(block * 0x9e3779b97f4a7c15u >> 41);
}

static struct subtree *slot_of(const struct subtree_shard *shard, uint64_t block)
{
    for (uint32_t i = hash_of(block) / SHARD_COUNT;; i++) {
        struct subtree *slot = &shard->slots[i & (shard->slot_count - 1)];
        if (slot->block == 0 || slot->block == block)
            return slot;
    }
}

static void store(struct subtree_shard *shard, const struct subtree *subtree)
{
    struct subtree *slot = slot_of(shard, subtree->block);
    shard->count += slot->block == 0;
    *slot = *subtree;
}

static void rehash(struct subtree_shard *shard, uint32_t slot_count, int level_min)
{
    struct subtree_shard old = *shard;
    *shard = (struct subtree_shard){memory_new(slot_count * sizeof(*old.slots)), 0, slot_count};
    for (uint32_t i = 0; i < old.slot_count; i++) {
        if (old.slots[i].block != 0 && old.slots[i].level >= level_min)
            store(shard, &old.slots[i]);
    }
    free(old.slots);
}

static void make_room(struct subtree_shard *shard)
{
    if (shard->slot_count < SLOTS_MAX)
        rehash(shard, shard->slot_count == 0 ? SLOTS_MIN : 2 * shard->slot_count, 0);
    for (int level = 1; shard->count > SLOTS_MAX / 2; level++)
        rehash(shard, SLOTS_MAX, level);
}

void subtree_cache_put(struct subtree_cache *cache, const struct subtree *subtree)
{
    if (cache->shards == NULL)
        cache->shards = memory_new(SHARD_COUNT * sizeof(*cache->shards));
    struct subtree_shard *shard = &cache->shards[hash_of(subtree->block) % SHARD_COUNT];
    if (shard->count >= shard->slot_count / 4 * 3)
        make_room(shard);
    store(shard, subtree);
}

const struct subtree *subtree_cache_find(const struct subtree_cache *cache, uint64_t block)
{
    if (cache->shards == NULL)
        return NULL;
    const struct subtree_shard *shard = &cache->shards[hash_of(block) % SHARD_COUNT];
    const struct subtree *slot = shard->count > 0 ? slot_of(shard, block) : NULL;
    return slot != NULL && slot->block != 0 ? slot : NULL;
}
