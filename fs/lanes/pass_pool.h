// SPDX-License-Identifier: Apache-2.0
// The memory of the maps of all passes of a volume. When the maps exceed its limit, the largest
// ones lose extents, so that one fragmented disk does not take the fast path from the others.
// Dropped nodes are freed a few at a time. All on the core.
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <sys/queue.h>

struct pass;
struct pass_node;

enum { PASS_POOL_CLASSES = 64 };

struct pass_pool {
    size_t bytes;                      // of all nodes that are not freed yet
    size_t live_bytes, live_bytes_max; // of the current maps
    struct pass_node *garbage;
    TAILQ_HEAD(pass_class, pass) classes[PASS_POOL_CLASSES]; // by the logarithm of a map's bytes
};

void pass_pool_init(struct pass_pool *pool, size_t live_bytes_max);
// All of its passes have ended.
void pass_pool_deinit(struct pass_pool *pool);
// Frees `bytes` of garbage and a fixed amount more. True: some is left.
bool pass_pool_sweep(struct pass_pool *pool, size_t bytes);

// --- for pass.c ----------------------------------------------------------------------------------

// The pass's map of `before` bytes was replaced by one of `after`, of which `added` are new.
void pass_pool_note(struct pass_pool *pool, struct pass *pass, size_t before, size_t after,
                    size_t added);
// The pass that must lose extents next; NULL while the maps are within the limit.
struct pass *pass_pool_find_victim(const struct pass_pool *pool);
