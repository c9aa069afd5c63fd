// SPDX-License-Identifier: Apache-2.0
// The map of initialised groups (rule 16). It alone says whether a group's header means anything:
// one bit a group, set in the transaction that writes the header, under LOCK_AG_MAP. A bit never
// goes back, so what this node has once seen it need not ask for again.
#include <errno.h>
#include <stdlib.h>

#include "base/block/block_device.h"
#include "base/sabotage.h"
#include "fs/allocator/allocator_group.h"
#include "fs/allocator/allocator_settle.h"
#include "fs/locks/cluster_lock.h"
#include "fs/locks/freeze.h"
#include "fs/locks/lock_types.h"
#include "fs/volume/volume.h"

bool allocator_is_own(const struct volume *volume, uint32_t number)
{
    return number % volume->geometry.slot_count == volume->slot;
}

bool allocator_is_known(const struct allocator *allocator, uint32_t number)
{
    return (allocator->states[number] & GROUP_KNOWN) != 0;
}

static int read_map(struct volume *volume, uint32_t number, struct cache_block **block)
{
    struct cache_identity identity = {
        .address = FORMAT_AG_MAP_BLOCK + number / AG_MAP_BITS_PER_BLOCK,
        .owner = 0,
        .type = BLOCK_TYPE_AG_MAP,
        .lock = lock_name_ag_map(),
    };
    return cache_read(volume->cache, &identity, block);
}

static uint8_t *map_byte(struct cache_block *block, uint32_t number)
{
    struct ag_map_disk *map = (struct ag_map_disk *)block->bytes;
    return &map->bits[number % AG_MAP_BITS_PER_BLOCK / 8];
}

static uint8_t map_mask(uint32_t number)
{
    return (uint8_t)(1u << (number % 8));
}

// Whether the block of the header holds one; the map alone should say so.
static bool has_header(struct volume *volume, uint32_t number)
{
    uint64_t address = geometry_ag_first_block(&volume->geometry, number);
    struct block_expectation expected = {.format_id = volume->geometry.format_id,
                                         .address = address,
                                         .owner = number,
                                         .type = BLOCK_TYPE_AG_HEADER};
    uint8_t *bytes = block_buffer_new(BLOCK_BYTES);
    bool is_one = block_device_read(volume->device, volume->scheduler, address * BLOCK_BYTES, bytes,
                                    BLOCK_BYTES) == 0 &&
                  format_block_verify(bytes, &expected) == 0;
    free(bytes);
    return is_one;
}

// Takes note of the group's bit, and of all in its block if that is news. The map's lock is held.
static int learn(struct volume *volume, uint32_t number, unsigned flags)
{
    struct cache_block *block;
    (void)flags; // it waits for no lock
    if (SABOTAGE(allocator_trust_header) && !has_header(volume, number))
        return 0;
    int result = read_map(volume, number, &block);
    if (result != 0)
        return result;
    bool is_used = (*map_byte(block, number) & map_mask(number)) != 0;
    if (is_used != allocator_is_known(volume->allocator, number) ||
        (!is_used && volume->allocator->hints.free_counts[number] == HINT_UNKNOWN))
        allocator_hints_note_map(volume->allocator, number, block->bytes);
    cache_put(block);
    return 0;
}

static int write_new_group(struct volume *volume, uint32_t number, struct journal_handle *handle)
{
    struct cache_identity identity = {
        .address = geometry_ag_first_block(&volume->geometry, number),
        .owner = number,
        .type = BLOCK_TYPE_AG_HEADER,
        .lock = lock_name_ag(number),
    };
    struct cache_block *map, *header;
    int result = read_map(volume, number, &map);
    if (result != 0)
        return result;
    result = cache_create(volume->cache, handle, &identity, &header);
    if (result == 0) {
        format_ag_header_init((struct ag_header_disk *)header->bytes, &volume->geometry, number, 0);
        cache_put(header);
        cache_change(map, handle);
        *map_byte(map, number) |= map_mask(number);
    }
    cache_put(map);
    return result;
}

// Header and bit in one transaction. Both locks are held.
static int initialise_locked(struct volume *volume, uint32_t number)
{
    struct journal_handle *handle;
    int result = journal_transaction_begin(volume->journal, 2, &handle);
    if (result != 0)
        return result;
    result = write_new_group(volume, number, handle);
    if (result != 0) {
        journal_transaction_abort(handle);
        return result;
    }
    journal_transaction_end(handle);
    volume->allocator->states[number] |= GROUP_KNOWN;
    return 0;
}

static int initialise(struct volume *volume, uint32_t number, unsigned flags)
{
    struct cluster_lock *lock = cluster_lock_get(volume->locks, lock_name_ag(number));
    int result = cluster_lock_acquire(lock, LOCK_EXCLUSIVE, flags);
    if (result == 0) {
        result = initialise_locked(volume, number);
        cluster_lock_release(lock, LOCK_EXCLUSIVE);
    }
    cluster_lock_put(lock);
    return result;
}

static int with_map(struct volume *volume, uint32_t number, enum lock_mode mode, unsigned flags,
                    int (*run)(struct volume *volume, uint32_t number, unsigned flags))
{
    struct cluster_lock *lock = cluster_lock_get(volume->locks, lock_name_ag_map());
    int result = cluster_lock_acquire(lock, mode, flags);
    if (result == 0) {
        result = run(volume, number, flags);
        cluster_lock_release(lock, mode);
    }
    cluster_lock_put(lock);
    allocator_settle_map(volume->allocator);
    return result;
}

static int learn_or_initialise(struct volume *volume, uint32_t number, unsigned flags)
{
    int result = learn(volume, number, flags);
    if (result != 0 || allocator_is_known(volume->allocator, number))
        return result;
    return initialise(volume, number, flags);
}

int allocator_map_learn(struct volume *volume, uint32_t number, unsigned flags)
{
    return with_map(volume, number, LOCK_SHARED, flags, learn);
}

static int hold_group(struct volume *volume, uint32_t number, unsigned flags)
{
    int result = learn(volume, number, flags);
    if (result != 0 || allocator_is_known(volume->allocator, number))
        return result;
    struct cluster_lock *lock = cluster_lock_get(volume->locks, lock_name_ag(number));
    result = cluster_lock_acquire(lock, LOCK_EXCLUSIVE, flags);
    if (result != 0)
        cluster_lock_put(lock);
    return result;
}

int allocator_map_hold_unused(struct volume *volume, uint32_t number, unsigned flags,
                              struct cluster_lock **lock)
{
    int result = with_map(volume, number, LOCK_SHARED, flags, hold_group);
    bool is_held = result == 0 && !allocator_is_known(volume->allocator, number);
    *lock = is_held ? cluster_lock_get(volume->locks, lock_name_ag(number)) : NULL;
    if (is_held)
        cluster_lock_put(*lock); // it had one reference already
    return result;
}

int allocator_map_initialise(struct volume *volume, uint32_t number, unsigned flags)
{
    int result = allocator_map_learn(volume, number, flags);
    if (result == 0 && !allocator_is_known(volume->allocator, number))
        result = with_map(volume, number, LOCK_EXCLUSIVE, flags, learn_or_initialise);
    return result;
}

void allocator_begin_at(struct allocator *allocator, uint32_t number)
{
    if (allocator_is_own(allocator->volume, number))
        allocator->own_current = number;
    else
        allocator->other_current = number;
}

// Groups never become unused again, so the search goes on where it last ended.
int allocator_map_add_group(struct volume *volume, bool own, unsigned flags)
{
    struct allocator *allocator = volume->allocator;
    struct unused_search *search = &allocator->unused[own];
    uint32_t count = volume->geometry.ag_count, slots = volume->geometry.slot_count;
    if (search->group_count != count || search->slot_count != slots)
        *search =
            (struct unused_search){count, slots, own ? volume->slot : allocator->own_current, 0};
    for (; search->passed_count < count; search->passed_count++) {
        uint32_t number = (uint32_t)(((uint64_t)search->first + search->passed_count) % count);
        if (allocator_is_known(allocator, number) || allocator_is_own(volume, number) != own)
            continue;
        int result = allocator_map_initialise(volume, number, flags);
        if (result == 0)
            allocator_begin_at(allocator, number);
        return result;
    }
    return -ENOENT;
}

// --- groups ahead of their use (rule 137) --------------------------------------------------------

static bool is_awaited(struct volume *volume, uint32_t number)
{
    struct cluster_lock *lock = cluster_lock_get(volume->locks, lock_name_ag(number));
    bool is_coming = cluster_lock_is_coming(lock);
    cluster_lock_put(lock);
    return is_coming;
}

// The own group to initialize next; GROUP_NONE if there is none, or no need. A group whose lock has
// not arrived counts for nothing. Headers are read only while an unused group is left.
static uint32_t next_to_prepare(struct volume *volume)
{
    struct allocator *allocator = volume->allocator;
    const struct geometry *g = &volume->geometry;
    uint64_t room = 0, wanted = UINT64_C(1) << g->ag_block_shift;
    uint32_t unused = volume->slot;
    while (unused < g->ag_count &&
           (allocator_is_known(allocator, unused) || is_awaited(volume, unused)))
        unused += g->slot_count;
    if (unused >= g->ag_count)
        return GROUP_NONE;
    for (uint32_t i = volume->slot; i < g->ag_count && room < wanted; i += g->slot_count) {
        if (allocator->states[i] != GROUP_KNOWN)
            continue;
        if (allocator->settler.is_stopped)
            return GROUP_NONE;
        if (allocator->hints.free_counts[i] == HINT_UNKNOWN)
            allocator_hints_read(allocator, i);
        uint64_t count = allocator_hints_room(allocator, i, ALLOCATOR_FOR_DATA);
        room += count > 0 && !is_awaited(volume, i) ? count : 0;
    }
    return room < wanted ? unused : GROUP_NONE;
}

// Other errors have been logged, and the next allocation that needs the map reports them.
bool allocator_map_prepare(struct volume *volume)
{
    int result = 0;
    while (result == 0 && !volume->allocator->settler.is_stopped) {
        uint32_t number = next_to_prepare(volume);
        if (number == GROUP_NONE)
            break;
        if (!freeze_try_enter(volume->freeze))
            return false;
        result = allocator_map_initialise(volume, number, lock_patience(LOCK_PATIENCE_BRIEF));
        freeze_leave(volume->freeze);
    }
    return result != -EINPROGRESS;
}
