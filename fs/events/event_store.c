// SPDX-License-Identifier: Apache-2.0
#include "fs/events/event_store.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/block/block_device.h"
#include "base/block/medium.h"
#include "base/check.h"
#include "base/cleanup.h"
#include "base/error.h"
#include "base/memory.h"
#include "base/runtime/environment.h"
#include "fs/events/event_archive.h"

enum {
    ARCHIVE_FIRST = FORMAT_SLOT_COUNT_MAX, // in the copy, the slots' blocks come first
    READ_BLOCKS_MAX = 32,
};

struct event_store {
    struct event_store_config config;
    uint32_t volume_seed;
    uint32_t archive_count;
    bool is_archive_current;
    uint64_t order_max;
    uint8_t *blocks;
    uint64_t changes[ARCHIVE_FIRST + EVENT_ARCHIVE_BLOCKS_MAX]; // 0: never had a record
};

struct event_store *event_store_new(const struct event_store_config *config)
{
    struct event_store *store = memory_new(sizeof(*store));
    store->config = *config;
    store->volume_seed = event_volume_seed(config->geometry);
    store->archive_count = geometry_event_archive_count(config->geometry);
    store->blocks = memory_new((size_t)(ARCHIVE_FIRST + store->archive_count) * BLOCK_BYTES);
    return store;
}

void event_store_free(struct event_store *store)
{
    free(store->blocks);
    free(store);
}

// --- the copy --------------------------------------------------------------------------------

static uint8_t *copy_of(const struct event_store *store, uint32_t index)
{
    return store->blocks + (size_t)index * BLOCK_BYTES;
}

static void update_copy(struct event_store *store, uint32_t index, const uint8_t *block)
{
    struct event_record record;
    if (memcmp(copy_of(store, index), block, BLOCK_BYTES) == 0)
        return;
    memcpy(copy_of(store, index), block, BLOCK_BYTES);
    struct event_cursor cursor = event_block_open(block, store->volume_seed);
    store->changes[index] = cursor.offset != 0 ? ++*store->config.change_count : 0;
    while (event_block_next(&cursor, &record) > 0) {
        if (record.order > store->order_max)
            store->order_max = record.order;
    }
}

uint64_t event_store_order_max(const struct event_store *store)
{
    return store->order_max;
}

uint64_t event_store_next_change(const struct event_store *store, uint64_t after,
                                 struct event_cursor *cursor)
{
    uint64_t next = 0;
    uint32_t index = 0;
    for (uint32_t i = 0; i < ARCHIVE_FIRST + store->archive_count; i++) {
        if (store->changes[i] > after && (next == 0 || store->changes[i] < next)) {
            next = store->changes[i];
            index = i;
        }
    }
    *cursor = event_block_open(copy_of(store, index), store->volume_seed);
    return next;
}

// --- reading ---------------------------------------------------------------------------------

// An added slot can lie in space by which the LUN has grown.
static bool is_on_device(const struct event_store *store, uint64_t address)
{
    struct block_device *device = store->config.device;
    if (address >= device->size_bytes / BLOCK_BYTES)
        block_device_measure(device);
    return address < device->size_bytes / BLOCK_BYTES;
}

// A bad sector costs the events of one block. It counts as empty, so a write will repair it.
static int read_blocks(struct event_store *store, uint64_t address, uint32_t count, uint8_t *buffer)
{
    if (!is_on_device(store, address + count - 1))
        return -ENXIO;
    int result = medium_read(store->config.device, store->config.environment->scheduler, address,
                             count, buffer, NULL);
    return result == -ERROR_BLOCK_UNREADABLE ? 0 : result;
}

static int read_archive(struct event_store *store)
{
    const struct geometry *g = store->config.geometry;
    CLEANUP_FREE uint8_t *buffer = block_buffer_new((size_t)READ_BLOCKS_MAX * BLOCK_BYTES);
    for (uint32_t first = 0, count; first < store->archive_count; first += count) {
        uint64_t address = geometry_event_archive_block(g, first);
        count = 1;
        while (count < READ_BLOCKS_MAX && first + count < store->archive_count &&
               geometry_event_archive_block(g, first + count) == address + count)
            count++;
        int result = read_blocks(store, address, count, buffer);
        if (result != 0)
            return result;
        for (uint32_t i = 0; i < count; i++)
            update_copy(store, ARCHIVE_FIRST + first + i, buffer + (size_t)i * BLOCK_BYTES);
    }
    store->is_archive_current = true;
    return 0;
}

int event_store_refresh(struct event_store *store)
{
    const struct geometry *g = store->config.geometry;
    CLEANUP_FREE uint8_t *buffer = block_buffer_new(BLOCK_BYTES);
    for (uint32_t slot = 0; slot < g->slot_count; slot++) {
        int result = read_blocks(store, geometry_event_block(g, slot), 1, buffer);
        if (result != 0)
            return result;
        if (memcmp(copy_of(store, slot), buffer, sizeof(struct event_block_disk)) != 0)
            store->is_archive_current = false;
        update_copy(store, slot, buffer);
    }
    return store->is_archive_current ? 0 : read_archive(store);
}

// --- writing ---------------------------------------------------------------------------------

struct write {
    struct block_request request; // first
    struct scheduler *scheduler;
    struct wait_queue done;
    int result; // positive while it is in flight
};

static void write_completed(struct block_request *request, int result)
{
    struct write *write = (struct write *)request;
    write->result = result;
    wait_queue_wake_all(write->scheduler, &write->done);
}

// Durable through FUA where the device has it. A flush would slow down all other writers of the
// LUN, so without FUA an event is durable with the next flush that any node sends.
static int write_block(struct event_store *store, uint32_t index, uint64_t address, uint8_t *block)
{
    struct block_device *device = store->config.device;
    struct write write = {
        .request = {.operation = BLOCK_WRITE,
                    .offset = address * BLOCK_BYTES,
                    .length = BLOCK_BYTES,
                    .buffer = block,
                    .is_fua = device->takes_fua,
                    .complete = write_completed},
        .scheduler = store->config.environment->scheduler,
        .result = 1,
    };
    wait_queue_init(&write.done);
    block_device_submit(device, &write.request);
    while (write.result > 0)
        wait_queue_wait(write.scheduler, &write.done);
    if (write.result == 0)
        update_copy(store, index, block);
    else
        store->is_archive_current = false;
    return write.result;
}

static struct event_cursor start_block(struct event_store *store, uint8_t *block)
{
    event_block_init(block, environment_random_u64(store->config.environment));
    return event_block_open(block, store->volume_seed);
}

// For a node that has no block of the archive.
static void keep_newer_half(const struct event_store *store, uint32_t slot, uint8_t *block,
                            struct event_cursor *end)
{
    struct event_record record;
    struct event_cursor old = event_block_open(copy_of(store, slot), store->volume_seed);
    for (size_t length; (length = event_block_next(&old, &record)) > 0;) {
        if (old.offset - length >= BLOCK_BYTES / 2)
            CHECK(event_block_append(block, end, &record));
    }
}

// Starts `block` as the slot's next one, with those records of the overwritten block that stay.
static int archive_full_block(struct event_store *store, uint32_t slot, uint64_t member_slots,
                              uint8_t *block, struct event_cursor *end)
{
    const struct event_archive archive = {copy_of(store, ARCHIVE_FIRST), store->archive_count,
                                          store->volume_seed};
    struct event_eviction eviction;
    struct event_record record;
    *end = start_block(store, block);
    if (!event_archive_choose(&archive, slot, member_slots, &eviction)) {
        keep_newer_half(store, slot, block, end);
        return 0;
    }
    uint32_t index = ARCHIVE_FIRST + eviction.index;
    struct event_cursor old = event_block_open(copy_of(store, index), store->volume_seed);
    while (event_block_next(&old, &record) > 0) {
        if (!event_eviction_drops(&eviction, &record))
            CHECK(event_block_append(block, end, &record));
    }
    CLEANUP_FREE uint8_t *full = block_buffer_new(BLOCK_BYTES);
    memcpy(full, copy_of(store, slot), BLOCK_BYTES);
    return write_block(store, index,
                       geometry_event_archive_block(store->config.geometry, eviction.index), full);
}

int event_store_append(struct event_store *store, uint32_t slot, uint64_t member_slots,
                       const struct event_record *records, uint32_t count)
{
    struct event_record stored;
    CLEANUP_FREE uint8_t *block = block_buffer_new(BLOCK_BYTES);
    CHECK(count > 0 && slot < store->config.geometry->slot_count);
    memcpy(block, copy_of(store, slot), BLOCK_BYTES);
    struct event_cursor end = event_block_open(block, store->volume_seed);
    while (event_block_next(&end, &stored) > 0)
        continue;
    if (end.offset <= sizeof(struct event_block_disk))
        end = start_block(store, block);
    if (!event_block_append(block, &end, &records[0])) {
        int result = archive_full_block(store, slot, member_slots, block, &end);
        if (result != 0)
            return result;
        CHECK(event_block_append(block, &end, &records[0]));
    }
    uint32_t taken = 1;
    while (taken < count && event_block_append(block, &end, &records[taken]))
        taken++;
    int result =
        write_block(store, slot, geometry_event_block(store->config.geometry, slot), block);
    return result != 0 ? result : (int)taken;
}
