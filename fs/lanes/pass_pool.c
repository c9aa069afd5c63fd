// SPDX-License-Identifier: Apache-2.0
#include "fs/lanes/pass_pool.h"

#include "base/check.h"
#include "fs/lanes/pass_map.h"

enum { SWEEP_BYTES = 128 << 10 }; // about a hundred nodes

void pass_pool_init(struct pass_pool *pool, size_t live_bytes_max)
{
    *pool = (struct pass_pool){.live_bytes_max = live_bytes_max};
    for (unsigned i = 0; i < PASS_POOL_CLASSES; i++)
        TAILQ_INIT(&pool->classes[i]);
}

void pass_pool_deinit(struct pass_pool *pool)
{
    pass_pool_sweep(pool, pool->bytes);
    CHECK(pool->bytes == 0 && pool->live_bytes == 0);
}

bool pass_pool_sweep(struct pass_pool *pool, size_t bytes)
{
    pool->bytes -= pass_map_sweep(&pool->garbage, bytes + SWEEP_BYTES);
    return pool->garbage != NULL;
}

// The largest maps are in the first class.
static struct pass_class *class_of(struct pass_pool *pool, size_t bytes)
{
    return &pool->classes[__builtin_clzll(bytes)];
}

void pass_pool_note(struct pass_pool *pool, struct pass *pass, size_t before, size_t after,
                    size_t added)
{
    if (before > 0)
        TAILQ_REMOVE(class_of(pool, before), pass, pool_link);
    if (after > 0)
        TAILQ_INSERT_TAIL(class_of(pool, after), pass, pool_link);
    pool->live_bytes = pool->live_bytes - before + after;
    pool->bytes += added;
    pass_pool_sweep(pool, added);
}

struct pass *pass_pool_find_victim(const struct pass_pool *pool)
{
    if (pool->live_bytes <= pool->live_bytes_max)
        return NULL;
    const struct pass_class *largest = pool->classes;
    while (TAILQ_EMPTY(largest))
        largest++;
    return TAILQ_FIRST(largest);
}
