// SPDX-License-Identifier: Apache-2.0
#include "fs/lanes/pass_map.h"

#include <stdlib.h>
#include <string.h>

#include "base/check.h"
#include "base/memory.h"

enum { CHUNK_EXTENTS = 64 };

struct pass_chunk {
    struct pass_chunk *next_dropped;
    unsigned count; // > 0
    struct pass_extent extents[CHUNK_EXTENTS];
};

static struct pass_map *new_map(uint64_t size, size_t chunk_count)
{
    struct pass_map *map = malloc(sizeof(*map) + chunk_count * sizeof(map->chunks[0]));
    CHECK(map != NULL);
    map->next_retired = NULL;
    map->dropped = NULL;
    map->size = size;
    map->chunk_count = chunk_count;
    return map;
}

static struct pass_chunk *new_chunk(const struct pass_extent *extents, size_t count)
{
    struct pass_chunk *chunk = malloc(sizeof(*chunk));
    CHECK(chunk != NULL && count > 0 && count <= CHUNK_EXTENTS);
    chunk->count = (unsigned)count;
    memcpy(chunk->extents, extents, count * sizeof(extents[0]));
    return chunk;
}

static void drop(struct pass_map *map, size_t index)
{
    struct pass_chunk *chunk = map->chunks[index];
    chunk->next_dropped = map->dropped;
    map->dropped = chunk;
}

void pass_map_free_old(struct pass_map *map)
{
    struct pass_chunk *chunk;
    while ((chunk = map->dropped) != NULL) {
        map->dropped = chunk->next_dropped;
        free(chunk);
    }
    free(map);
}

void pass_map_free(struct pass_map *map)
{
    for (size_t i = 0; i < map->chunk_count; i++)
        drop(map, i);
    pass_map_free_old(map);
}

// --- looking -------------------------------------------------------------------------------------

// How many of the chunks begin at or before `block`.
static size_t chunks_up_to(const struct pass_map *map, uint64_t block)
{
    size_t low = 0, high = map->chunk_count;
    while (low < high) {
        size_t middle = low + (high - low) / 2;
        if (map->chunks[middle]->extents[0].file_block <= block)
            low = middle + 1;
        else
            high = middle;
    }
    return low;
}

static unsigned extents_up_to(const struct pass_chunk *chunk, uint64_t block)
{
    unsigned low = 0, high = chunk->count;
    while (low < high) {
        unsigned middle = low + (high - low) / 2;
        if (chunk->extents[middle].file_block <= block)
            low = middle + 1;
        else
            high = middle;
    }
    return low;
}

const struct pass_extent *pass_map_find(const struct pass_map *map, uint64_t block)
{
    size_t chunks = chunks_up_to(map, block);
    if (chunks == 0)
        return NULL;
    const struct pass_chunk *chunk = map->chunks[chunks - 1];
    const struct pass_extent *extent = &chunk->extents[extents_up_to(chunk, block) - 1];
    return block - extent->file_block < extent->block_count ? extent : NULL;
}

const struct pass_extent *pass_map_find_from(const struct pass_map *map, uint64_t block)
{
    size_t chunks = chunks_up_to(map, block);
    if (chunks > 0) {
        const struct pass_chunk *chunk = map->chunks[chunks - 1];
        unsigned count = extents_up_to(chunk, block);
        const struct pass_extent *last = &chunk->extents[count - 1];
        if (block - last->file_block < last->block_count)
            return last;
        if (count < chunk->count)
            return last + 1;
    }
    return chunks < map->chunk_count ? &map->chunks[chunks]->extents[0] : NULL;
}

// --- the next map --------------------------------------------------------------------------------

// Chunks [first, end) of the old one are dropped; chunks of these extents come in their place.
static struct pass_map *splice(struct pass_map *old, uint64_t size, size_t first, size_t end,
                               const struct pass_extent *extents, size_t count)
{
    size_t inserted = (count + CHUNK_EXTENTS - 1) / CHUNK_EXTENTS;
    struct pass_map *map = new_map(size, old->chunk_count - (end - first) + inserted);
    memcpy(map->chunks, old->chunks, first * sizeof(old->chunks[0]));
    for (size_t i = 0; i < inserted; i++) {
        size_t from = count * i / inserted, to = count * (i + 1) / inserted;
        map->chunks[first + i] = new_chunk(extents + from, to - from);
    }
    memcpy(map->chunks + first + inserted, old->chunks + end,
           (old->chunk_count - end) * sizeof(old->chunks[0]));
    for (size_t i = first; i < end; i++)
        drop(old, i);
    return map;
}

struct pass_map *pass_map_new(uint64_t size, const struct pass_extent *extents, size_t count)
{
    struct pass_map *nothing = new_map(0, 0);
    struct pass_map *map = pass_map_renewed(nothing, size, extents, count);
    pass_map_free_old(nothing);
    return map;
}

struct pass_map *pass_map_renewed(struct pass_map *old, uint64_t size,
                                  const struct pass_extent *extents, size_t count)
{
    return splice(old, size, 0, old->chunk_count, extents, count);
}

struct pass_map *pass_map_resized(const struct pass_map *old, uint64_t size)
{
    struct pass_map *map = new_map(size, old->chunk_count);
    memcpy(map->chunks, old->chunks, old->chunk_count * sizeof(old->chunks[0]));
    return map;
}

static uint64_t end_of(const struct pass_extent *extent)
{
    return extent->file_block + extent->block_count;
}

static bool continues(const struct pass_extent *first, const struct pass_extent *second)
{
    return end_of(first) == second->file_block &&
           first->volume_block + first->block_count == second->volume_block &&
           first->is_read_only == second->is_read_only;
}

struct list {
    struct pass_extent *extents;
    size_t count;
};

// Behind what is there, or in one with the last.
static void append(struct list *list, const struct pass_extent *extent)
{
    struct pass_extent *last = list->count > 0 ? &list->extents[list->count - 1] : NULL;
    if (extent->block_count == 0)
        return;
    CHECK(last == NULL || end_of(last) <= extent->file_block);
    if (last != NULL && continues(last, extent))
        last->block_count += extent->block_count;
    else
        list->extents[list->count++] = *extent;
}

struct pass_map *pass_map_extended(struct pass_map *old, uint64_t size,
                                   const struct pass_extent *added)
{
    struct pass_extent extents[CHUNK_EXTENTS + 1];
    struct list list = {extents, 0};
    size_t chunks = chunks_up_to(old, added->file_block), first = chunks > 0 ? chunks - 1 : 0;
    const struct pass_chunk *chunk = old->chunk_count > 0 ? old->chunks[first] : NULL;
    unsigned at = chunk != NULL ? extents_up_to(chunk, added->file_block) : 0;
    for (unsigned i = 0; i < at; i++)
        append(&list, &chunk->extents[i]);
    append(&list, added);
    for (unsigned i = at; chunk != NULL && i < chunk->count; i++)
        append(&list, &chunk->extents[i]);
    return splice(old, size, first, chunk != NULL ? first + 1 : first, extents, list.count);
}

// --- replacing -----------------------------------------------------------------------------------

// [from, to) of an extent, or as much as it has of that.
static struct pass_extent part_of(const struct pass_extent *extent, uint64_t from, uint64_t to)
{
    struct pass_extent part = *extent;
    from = from > extent->file_block ? from : extent->file_block;
    to = to < end_of(extent) ? to : end_of(extent);
    part.block_count = from < to ? to - from : 0;
    part.file_block = from;
    part.volume_block += from - extent->file_block;
    return part;
}

// What chunks [first, end) have in [from, to).
static void append_parts(struct list *list, const struct pass_map *map, size_t first, size_t end,
                         uint64_t from, uint64_t to)
{
    for (size_t i = first; i < end; i++) {
        for (unsigned k = 0; k < map->chunks[i]->count; k++) {
            struct pass_extent part = part_of(&map->chunks[i]->extents[k], from, to);
            append(list, &part);
        }
    }
}

struct pass_map *pass_map_replaced(struct pass_map *old, const struct pass_extent *extents,
                                   size_t count)
{
    uint64_t from = extents[0].file_block, to = end_of(&extents[count - 1]);
    size_t first = chunks_up_to(old, from), end = chunks_up_to(old, to - 1);
    first = first > 0 ? first - 1 : 0;
    end = end > first ? end : first;
    size_t most = (end - first) * CHUNK_EXTENTS + count + 1;
    struct list list = {memory_new(most * sizeof(*extents)), 0};
    append_parts(&list, old, first, end, 0, from);
    for (size_t i = 0; i < count; i++)
        append(&list, &extents[i]);
    append_parts(&list, old, first, end, to, UINT64_MAX);
    struct pass_map *map = splice(old, old->size, first, end, list.extents, list.count);
    free(list.extents);
    return map;
}
