// SPDX-License-Identifier: Apache-2.0
#include "vhd/map.h"

#include <stdatomic.h>
#include <stdlib.h>

#include "base/check.h"
#include "base/memory.h"

enum { LEAF_SHIFT = 9, LEAF_BLOCKS = 1 << LEAF_SHIFT, STATE_MASK = 511 };

struct vhd_map_leaf {
    _Atomic uint64_t words[LEAF_BLOCKS];
};

static uint64_t leaf_count(const struct vhd_map *map)
{
    return (map->block_count + LEAF_BLOCKS - 1) >> LEAF_SHIFT;
}

static uint64_t word_of(const struct vhd_map *map, uint64_t block)
{
    struct vhd_map_leaf *leaf =
        atomic_load_explicit(&map->leaves[block >> LEAF_SHIFT], memory_order_acquire);
    if (leaf == NULL)
        return map->absent;
    return atomic_load_explicit(&leaf->words[block % LEAF_BLOCKS], memory_order_acquire);
}

// --- lookup ----------------------------------------------------------------------------------

static const struct vhd_extent extents[] = {
    [VHD_BLOCK_ZEROES] = {.source = VHD_SOURCE_ZEROES},
    [VHD_BLOCK_PARENT] = {.source = VHD_SOURCE_PARENT},
    [VHD_BLOCK_WHOLE] = {.source = VHD_SOURCE_FILE, .can_write = true},
    [VHD_BLOCK_READABLE] = {.source = VHD_SOURCE_FILE},
    [VHD_BLOCK_MIXED] = {.source = VHD_SOURCE_MIXED},
    [VHD_BLOCK_DAMAGED] = {.source = VHD_SOURCE_DAMAGED},
};

// Whether `next` goes on where `word`, `distance` blocks before it, ends.
static bool goes_on(const struct vhd_map *map, uint64_t word, uint64_t next, uint64_t distance)
{
    enum vhd_block_state state = word & STATE_MASK;
    if ((next & STATE_MASK) != state || state == VHD_BLOCK_MIXED)
        return false;
    bool is_in_file = state == VHD_BLOCK_WHOLE || state == VHD_BLOCK_READABLE;
    return !is_in_file || next == word + (distance << map->block_shift);
}

struct vhd_extent vhd_map_lookup(const struct vhd_map *map, uint64_t offset, uint64_t length)
{
    CHECK(length > 0 && offset < map->size_bytes && length <= map->size_bytes - offset);
    if (map->block_shift == 0)
        return (struct vhd_extent){VHD_SOURCE_FILE, true, offset, length};
    uint64_t first = offset >> map->block_shift, block = first;
    uint64_t word = word_of(map, first), within = offset - (first << map->block_shift);
    struct vhd_extent extent = extents[word & STATE_MASK];
    do
        block++;
    while (block << map->block_shift < offset + length &&
           goes_on(map, word, word_of(map, block), block - first));
    extent.length = (block << map->block_shift) - offset;
    if (extent.length > length)
        extent.length = length;
    if (extent.source == VHD_SOURCE_FILE)
        extent.file_offset = (word & ~(uint64_t)STATE_MASK) + within;
    return extent;
}

// --- the owner's side ------------------------------------------------------------------------

void vhd_map_init_linear(struct vhd_map *map, uint64_t size_bytes)
{
    *map = (struct vhd_map){.size_bytes = size_bytes};
}

void vhd_map_init_blocks(struct vhd_map *map, uint64_t size_bytes, unsigned block_shift,
                         enum vhd_block_state absent)
{
    CHECK(block_shift >= 9 && absent <= VHD_BLOCK_PARENT);
    uint64_t block_bytes = (uint64_t)1 << block_shift;
    *map = (struct vhd_map){
        .size_bytes = size_bytes,
        .block_shift = block_shift,
        .block_count = (size_bytes + block_bytes - 1) >> block_shift,
        .absent = absent,
    };
    map->leaves = memory_new((leaf_count(map) + 1) * sizeof(*map->leaves));
}

void vhd_map_deinit(struct vhd_map *map)
{
    for (uint64_t i = 0; map->leaves != NULL && i < leaf_count(map); i++)
        free(atomic_load(&map->leaves[i]));
    free(map->leaves);
    map->leaves = NULL;
}

enum vhd_block_state vhd_map_state(const struct vhd_map *map, uint64_t block)
{
    CHECK(block < map->block_count);
    return word_of(map, block) & STATE_MASK;
}

uint64_t vhd_map_data_offset(const struct vhd_map *map, uint64_t block)
{
    CHECK(block < map->block_count);
    return word_of(map, block) & ~(uint64_t)STATE_MASK;
}

static struct vhd_map_leaf *leaf_new(const struct vhd_map *map)
{
    struct vhd_map_leaf *leaf = memory_new(sizeof(*leaf));
    for (unsigned i = 0; i < LEAF_BLOCKS; i++)
        atomic_init(&leaf->words[i], map->absent);
    return leaf;
}

void vhd_map_set(struct vhd_map *map, uint64_t block, enum vhd_block_state state,
                 uint64_t data_offset)
{
    CHECK(block < map->block_count && (data_offset & STATE_MASK) == 0);
    uint64_t word = data_offset | state;
    struct vhd_map_leaf *leaf = atomic_load(&map->leaves[block >> LEAF_SHIFT]);
    if (leaf == NULL && word == map->absent)
        return;
    if (leaf == NULL) {
        leaf = leaf_new(map);
        atomic_store_explicit(&map->leaves[block >> LEAF_SHIFT], leaf, memory_order_release);
    }
    atomic_store_explicit(&leaf->words[block % LEAF_BLOCKS], word, memory_order_release);
}

uint64_t vhd_map_next(const struct vhd_map *map, uint64_t block)
{
    while (block < map->block_count) {
        if (atomic_load(&map->leaves[block >> LEAF_SHIFT]) == NULL)
            block = ((block >> LEAF_SHIFT) + 1) << LEAF_SHIFT;
        else if (word_of(map, block) == map->absent)
            block++;
        else
            return block;
    }
    return map->block_count;
}
