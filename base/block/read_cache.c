// SPDX-License-Identifier: Apache-2.0
// Block N has the slot N modulo their number. Files lie in long extents, so one that fits does not
// displace itself, and no order of use has to be kept.
#include "base/block/read_cache.h"

#include <pthread.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/param.h>

#include "base/block/block_device.h"
#include "base/memory.h"

enum { MUTEX_COUNT = 61 };

struct slot {
    _Atomic uint64_t block_after; // the block's number plus 1; 0: the slot is empty
    uint64_t tag;                 // 0: the block is being read
    uint64_t ticket;              // of that read
};

struct read_cache {
    size_t slot_count;
    uint8_t *blocks;
    struct slot *slots; // behind the blocks, in the same mapping
    _Atomic uint64_t last_ticket;
    pthread_mutex_t mutexes[MUTEX_COUNT];
};

static size_t mapped_bytes(size_t slot_count)
{
    return slot_count * (BLOCK_BYTES + sizeof(struct slot));
}

struct read_cache *read_cache_new(size_t bytes)
{
    const size_t slot_count = bytes / mapped_bytes(1);
    uint8_t *memory = slot_count == 0 ? MAP_FAILED
                                      : mmap(NULL, mapped_bytes(slot_count), PROT_READ | PROT_WRITE,
                                             MAP_PRIVATE | MAP_ANONYMOUS | MAP_NORESERVE, -1, 0);
    if (memory == MAP_FAILED)
        return NULL;
    struct read_cache *cache = memory_new(sizeof(*cache));
    cache->slot_count = slot_count;
    cache->blocks = memory;
    cache->slots = (void *)(memory + slot_count * BLOCK_BYTES);
    for (size_t i = 0; i < MUTEX_COUNT; i++)
        pthread_mutex_init(&cache->mutexes[i], NULL);
    return cache;
}

void read_cache_free(struct read_cache *cache)
{
    if (cache == NULL)
        return;
    for (size_t i = 0; i < MUTEX_COUNT; i++)
        pthread_mutex_destroy(&cache->mutexes[i]);
    munmap(cache->blocks, mapped_bytes(cache->slot_count));
    free(cache);
}

static struct slot *lock_slot(struct read_cache *cache, uint64_t block)
{
    const size_t index = block % cache->slot_count;
    pthread_mutex_lock(&cache->mutexes[index % MUTEX_COUNT]);
    return &cache->slots[index];
}

static void unlock_slot(struct read_cache *cache, const struct slot *slot)
{
    pthread_mutex_unlock(&cache->mutexes[(size_t)(slot - cache->slots) % MUTEX_COUNT]);
}

static uint8_t *bytes_of(const struct read_cache *cache, const struct slot *slot)
{
    return cache->blocks + (size_t)(slot - cache->slots) * BLOCK_BYTES;
}

bool read_cache_find(struct read_cache *cache, uint64_t tag, uint64_t block, void *buffer)
{
    const struct slot *slot = lock_slot(cache, block);
    const bool is_there = slot->block_after == block + 1 && slot->tag == tag;
    if (is_there)
        memcpy(buffer, bytes_of(cache, slot), BLOCK_BYTES);
    unlock_slot(cache, slot);
    return is_there;
}

uint64_t read_cache_expect(struct read_cache *cache, uint64_t block, size_t block_count)
{
    const uint64_t ticket = ++cache->last_ticket;
    for (size_t i = 0; i < block_count; i++) {
        struct slot *slot = lock_slot(cache, block + i);
        slot->tag = 0;
        slot->ticket = ticket;
        slot->block_after = block + i + 1;
        unlock_slot(cache, slot);
    }
    return ticket;
}

void read_cache_fill(struct read_cache *cache, uint64_t ticket, uint64_t tag, uint64_t block,
                     size_t block_count, const void *buffer)
{
    for (size_t i = 0; i < block_count; i++) {
        struct slot *slot = lock_slot(cache, block + i);
        if (slot->block_after == block + i + 1 && slot->ticket == ticket) {
            memcpy(bytes_of(cache, slot), (const uint8_t *)buffer + i * BLOCK_BYTES, BLOCK_BYTES);
            slot->tag = tag;
        }
        unlock_slot(cache, slot);
    }
}

// Every write of a VM comes here, so a slot is locked only if it is one of the range's.
void read_cache_forget(struct read_cache *cache, uint64_t offset, uint64_t length)
{
    if (cache->last_ticket == 0)
        return;
    const uint64_t first = offset / BLOCK_BYTES, end = howmany(offset + length, BLOCK_BYTES);
    size_t index = first % cache->slot_count;
    for (uint64_t left = MIN(end - first, cache->slot_count); left > 0; left--) {
        const uint64_t block_after = cache->slots[index].block_after;
        if (block_after > first && block_after <= end) {
            struct slot *slot = lock_slot(cache, index);
            slot->block_after = 0;
            unlock_slot(cache, slot);
        }
        index = index + 1 < cache->slot_count ? index + 1 : 0;
    }
}
