// SPDX-License-Identifier: Apache-2.0
#include "fs/allocator/allocator_hints.h"

#include <stdlib.h>
#include <sys/param.h>

#include "base/block/block_device.h"
#include "base/memory.h"
#include "base/sabotage.h"
#include "fs/allocator/allocator_group.h"
#include "fs/locks/cluster_lock.h"
#include "fs/locks/lock_types.h"
#include "fs/volume/volume.h"

// Rule 89 says what each share covers. Blocks that are freed refill the margin first, and groups
// that an older release has filled have none, so it stops growing with the group.
uint64_t allocator_margin(uint64_t block_count, enum allocator_purpose purpose)
{
    enum { COUNTED_BLOCKS_MAX = 1 << 19 }; // 2 GiB
    uint64_t counted = MIN(block_count, COUNTED_BLOCKS_MAX), margin = 0;
    if (purpose < ALLOCATOR_FOR_FREEING && !SABOTAGE(space_none_for_freeing))
        margin += counted / 1024 + 6;
    if (purpose < ALLOCATOR_FOR_WRITTEN && !SABOTAGE(space_none_for_freeing))
        margin += counted / 2048 + 3;
    if (purpose < ALLOCATOR_FOR_DISCARDING && !SABOTAGE(space_none_for_freeing))
        margin += counted / 2048 + 3;
    if (purpose < ALLOCATOR_FOR_METADATA)
        margin += counted / 4096 + 4;
    return margin;
}

static uint64_t size_of(const struct allocator *allocator, uint32_t number)
{
    return geometry_ag_block_count(&allocator->volume->geometry, number);
}

static uint64_t room_by_hint(const struct allocator *allocator, uint32_t number,
                             enum allocator_purpose purpose)
{
    uint64_t count = allocator->hints.free_counts[number];
    if (count == HINT_UNKNOWN)
        return 0;
    return count - MIN(count, allocator_margin(size_of(allocator, number), purpose));
}

uint64_t allocator_hints_room(const struct allocator *allocator, uint32_t number,
                              enum allocator_purpose purpose)
{
    const struct allocator_group *group = allocator->groups[number];
    if (allocator->hints.free_counts[number] != HINT_UNKNOWN &&
        room_by_hint(allocator, number, purpose) == 0)
        return 0;
    bool is_whole = group != NULL && group->extents.block_count == size_of(allocator, number) &&
                    le64_get(((const struct ag_header_disk *)group->header->bytes)->block_count) ==
                        group->extents.block_count;
    return is_whole ? allocator_group_usable(group, purpose)
                    : room_by_hint(allocator, number, purpose);
}

uint64_t allocator_hints_without_scraps(const struct allocator_reservation *space, uint32_t number,
                                        uint64_t room)
{
    bool is_hasty = space->is_optional && space->data_blocks_min > 1;
    uint64_t scraps = space->volume->allocator->hints.scrap_counts[number];
    return is_hasty ? room - MIN(room, scraps) : room;
}

// --- taking note -------------------------------------------------------------------------------

static void set_hint(struct allocator *allocator, uint32_t number, uint64_t count)
{
    struct allocator_hints *hints = &allocator->hints;
    hints->unknown_count -= hints->free_counts[number] == HINT_UNKNOWN;
    hints->available_count -= room_by_hint(allocator, number, ALLOCATOR_FOR_DATA);
    hints->free_counts[number] = count;
    hints->unknown_count += count == HINT_UNKNOWN;
    uint64_t room = room_by_hint(allocator, number, ALLOCATOR_FOR_DATA);
    hints->available_count += room;
    hints->scrap_counts[number] = MIN(hints->scrap_counts[number], room);
}

void allocator_hints_note_scraps(const struct allocator_group *group)
{
    group->allocator->hints.scrap_counts[group->number] =
        allocator_group_usable(group, ALLOCATOR_FOR_DATA);
}

void allocator_hints_note_taken(const struct allocator_group *group, uint64_t block_count)
{
    uint64_t *scraps = &group->allocator->hints.scrap_counts[group->number];
    *scraps -= block_count < ALLOCATOR_UNIT_BLOCKS ? MIN(*scraps, block_count) : *scraps;
}

void allocator_hints_grow(struct allocator *allocator, uint32_t count_before, uint32_t count)
{
    struct allocator_hints *hints = &allocator->hints;
    hints->free_counts = memory_resize(hints->free_counts, count, sizeof(*hints->free_counts));
    hints->scrap_counts = memory_resize(hints->scrap_counts, count, sizeof(*hints->scrap_counts));
    for (uint32_t i = count_before; i < count; i++) {
        hints->free_counts[i] = HINT_UNKNOWN;
        hints->scrap_counts[i] = 0;
    }
    hints->unknown_count += count - count_before;
    if (count_before > 0)
        set_hint(allocator, count_before - 1, HINT_UNKNOWN);
}

// What a volume has gained behind a group's end is free before the header says so.
void allocator_hints_note_header(struct allocator *allocator, uint32_t number, const void *bytes)
{
    const struct ag_header_disk *header = bytes;
    uint64_t count = le64_get(header->free_block_count), known = le64_get(header->block_count);
    uint64_t whole = size_of(allocator, number);
    if (count < known && known <= whole)
        set_hint(allocator, number, count + (whole - known));
}

// An unused group gets a hint too: when another node begins to use it, the map can be in place a
// second before the header, and the group would count as full meanwhile.
void allocator_hints_note_map(struct allocator *allocator, uint32_t number, const void *bytes)
{
    const struct ag_map_disk *map = bytes;
    uint32_t first = number - number % AG_MAP_BITS_PER_BLOCK;
    uint32_t count = MIN(allocator->volume->geometry.ag_count - first, AG_MAP_BITS_PER_BLOCK);
    for (uint32_t bit = 0; bit < count; bit++) {
        if (map->bits[bit / 8] & (1u << (bit % 8)))
            allocator->states[first + bit] |= GROUP_KNOWN;
        else if (!allocator_is_known(allocator, first + bit))
            set_hint(allocator, first + bit, size_of(allocator, first + bit) - 1 - AG_RESERVE_MAX);
    }
}

// --- reading -----------------------------------------------------------------------------------

static uint32_t common_divisor(uint32_t a, uint32_t b)
{
    while (b != 0) {
        uint32_t rest = a % b;
        a = b;
        b = rest;
    }
    return a;
}

// Steps of the golden ratio leave the most even gaps.
uint32_t allocator_hints_spread(uint64_t index, uint32_t count)
{
    uint32_t stride = (uint32_t)(count * UINT64_C(618) / 1000);
    while (common_divisor(stride, count) != 1)
        stride++;
    return (uint32_t)(index % count * stride % count);
}

// Each node begins elsewhere, so that they do not all meet in the first group that has room.
uint32_t allocator_hints_next(struct allocator *allocator)
{
    const struct volume *volume = allocator->volume;
    uint32_t count = volume->geometry.ag_count;
    uint64_t first = (uint64_t)count * volume->slot / volume->geometry.slot_count;
    return allocator_hints_spread(first + allocator->hints.next_any++, count);
}

// A set bit is never wrong: it is in place only after the commit that made the header, too.
void allocator_hints_read_map(struct allocator *allocator)
{
    struct volume *volume = allocator->volume;
    void *buffer = block_buffer_new(BLOCK_BYTES);
    for (uint32_t first = 0; first < volume->geometry.ag_count; first += AG_MAP_BITS_PER_BLOCK) {
        struct cache_identity identity = {
            .address = FORMAT_AG_MAP_BLOCK + first / AG_MAP_BITS_PER_BLOCK,
            .owner = 0,
            .type = BLOCK_TYPE_AG_MAP,
            .lock = lock_name_ag_map(),
        };
        if (cache_read_unlocked(volume->cache, &identity, buffer) == 0)
            allocator_hints_note_map(allocator, first, buffer);
    }
    free(buffer);
}

static struct cache_identity header_identity(const struct allocator *allocator, uint32_t number)
{
    return (struct cache_identity){
        .address = geometry_ag_first_block(&allocator->volume->geometry, number),
        .owner = number,
        .type = BLOCK_TYPE_AG_HEADER,
        .lock = lock_name_ag(number),
    };
}

// True if this node has the group, and so knows better than the LUN.
static bool note_loaded(struct allocator *allocator, uint32_t number)
{
    const struct allocator_group *group = allocator->groups[number];
    if (group != NULL)
        allocator_hints_note_header(allocator, number, group->header->bytes);
    return group != NULL;
}

static bool is_lock_here(struct volume *volume, uint32_t number)
{
    struct cluster_lock *lock = cluster_lock_get(volume->locks, lock_name_ag(number));
    bool is_here = cluster_lock_is_cached(lock, LOCK_SHARED);
    cluster_lock_put(lock);
    return is_here;
}

// A header whose lock is here comes from the cache.
void allocator_hints_read(struct allocator *allocator, uint32_t number)
{
    if (allocator->states[number] != GROUP_KNOWN || note_loaded(allocator, number))
        return;
    struct cache_identity identity = header_identity(allocator, number);
    if (is_lock_here(allocator->volume, number) &&
        allocator_hints_look(allocator, number, LOCK_TRY) == 0)
        return;
    void *buffer = block_buffer_new(BLOCK_BYTES);
    int result = cache_read_unlocked(allocator->volume->cache, &identity, buffer);
    if (!note_loaded(allocator, number) && result == 0)
        allocator_hints_note_header(allocator, number, buffer);
    free(buffer);
}

static int look_locked(struct allocator *allocator, uint32_t number)
{
    struct cache_identity identity = header_identity(allocator, number);
    struct cache_block *header;
    int result = cache_read(allocator->volume->cache, &identity, &header);
    if (result != 0)
        return result;
    allocator_hints_note_header(allocator, number, header->bytes);
    cache_put(header);
    return 0;
}

int allocator_hints_look(struct allocator *allocator, uint32_t number, unsigned flags)
{
    struct cluster_lock *lock = cluster_lock_get(allocator->volume->locks, lock_name_ag(number));
    int result = cluster_lock_acquire(lock, LOCK_SHARED, flags);
    if (result == 0) {
        result = look_locked(allocator, number);
        cluster_lock_release(lock, LOCK_SHARED);
    }
    cluster_lock_put(lock);
    return result;
}
