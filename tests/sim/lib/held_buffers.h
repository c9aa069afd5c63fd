// SPDX-License-Identifier: Apache-2.0
// The buffers for held appends of a simulated host. They are few, so that writers run out of them.
#pragma once

#include <sys/mman.h>

#include "base/check.h"
#include "fs/files/held_appends.h"

enum { SIM_HELD_BUFFERS = 3 };

static inline struct held_pool sim_held_pool_new(void)
{
    void *buffers = mmap(NULL, SIM_HELD_BUFFERS * sizeof(struct held_buffer),
                         PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
    CHECK(buffers != MAP_FAILED);
    return (struct held_pool){
        .buffers = buffers, .count = SIM_HELD_BUFFERS, .usable_count = SIM_HELD_BUFFERS};
}

static inline void sim_held_pool_free(struct held_pool *pool)
{
    munmap(pool->buffers, SIM_HELD_BUFFERS * sizeof(struct held_buffer));
}
