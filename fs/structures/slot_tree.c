// SPDX-License-Identifier: Apache-2.0
#include "fs/structures/slot_tree.h"

#include <stddef.h>

#include "base/check.h"
#include "fs/allocator/allocator.h"
#include "fs/cache/cache.h"
#include "fs/volume/volume.h"

static struct allocator_reservation *space_of(struct tree_nodes *nodes)
{
    const struct slot_tree *slot_tree =
        (const struct slot_tree *)((const char *)nodes - offsetof(struct slot_tree, nodes));
    CHECK(slot_tree->space != NULL);
    return slot_tree->space;
}

static int node_allocate(struct tree_nodes *nodes, struct journal_handle *handle, uint64_t *block)
{
    return allocator_allocate_node(space_of(nodes), handle, block);
}

static int node_release(struct tree_nodes *nodes, struct journal_handle *handle, uint64_t block)
{
    return allocator_free_node(space_of(nodes), handle, block);
}

int slot_tree_load(struct slot_tree *slot_tree, struct volume *volume,
                   const struct cache_identity *where, uint32_t area_offset, uint32_t area_bytes)
{
    struct cache_block *block;
    int result = cache_read(volume->cache, where, &block);
    if (result != 0)
        return result;
    *slot_tree = (struct slot_tree){
        .tree = {.cache = volume->cache,
                 .root = block,
                 .area_offset = area_offset,
                 .area_bytes = area_bytes,
                 .owner = where->owner,
                 .lock = where->lock,
                 .nodes = &slot_tree->nodes,
                 .log = volume->log},
        .block = block,
        .nodes = {.allocate = node_allocate, .release = node_release},
    };
    return 0;
}

void slot_tree_unload(struct slot_tree *slot_tree)
{
    cache_put(slot_tree->block);
    slot_tree->block = NULL;
}
