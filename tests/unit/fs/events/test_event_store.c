// SPDX-License-Identifier: Apache-2.0
// The stored event history: its records, its place on the volume, and several nodes that share it.
#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "base/block/block_device.h"
#include "base/runtime/environment.h"
#include "base/text.h"
#include "fs/events/event_archive.h"
#include "fs/events/event_store.h"
#include "fs/format/format_change.h"
#include "mkfs/geometry.h"

enum { SECTOR_BYTES = 512, IDS_MAX = 60000, NODES = 3, ALL_NODES = 7 };

// A LUN in memory that fails the test if anything but the history's blocks is touched.
struct world {
    struct block_device device; // first
    struct environment environment;
    struct geometry geometry;
    uint8_t (*blocks)[BLOCK_BYTES];
    unsigned torn_sectors; // not 0: the next write fails, after the sectors with these bits
    uint64_t change_count, last_id;
    struct event_store *stores[NODES];
    bool is_listed[IDS_MAX];
};

static size_t index_of(const struct geometry *g, uint64_t address)
{
    for (uint32_t slot = 0; slot < g->slot_count; slot++) {
        if (geometry_event_block(g, slot) == address)
            return slot;
    }
    for (uint32_t i = 0; i < geometry_event_archive_count(g); i++) {
        if (geometry_event_archive_block(g, i) == address)
            return FORMAT_SLOT_COUNT_MAX + i;
    }
    fail_msg("block %llu is not the history's", (unsigned long long)address);
    return 0;
}

static void submit(struct block_device *device, struct block_request *request)
{
    struct world *world = (struct world *)device;
    bool tears = request->operation == BLOCK_WRITE && world->torn_sectors != 0;
    for (size_t done = 0; done < request->length; done += SECTOR_BYTES) {
        uint64_t address = (request->offset + done) / BLOCK_BYTES;
        uint8_t *sector = world->blocks[index_of(&world->geometry, address)] + done % BLOCK_BYTES;
        if (request->operation == BLOCK_READ)
            memcpy((uint8_t *)request->buffer + done, sector, SECTOR_BYTES);
        else if (!tears || (world->torn_sectors >> (done / SECTOR_BYTES) & 1) != 0)
            memcpy(sector, (uint8_t *)request->buffer + done, SECTOR_BYTES);
    }
    if (tears)
        world->torn_sectors = 0;
    request->complete(request, tears ? -EIO : 0);
}

static uint64_t next_serial(struct environment *environment)
{
    return ++((struct world *)(void *)((char *)environment - offsetof(struct world, environment)))
                 ->change_count;
}

static struct geometry plan(uint64_t device_bytes, uint32_t slot_count)
{
    struct geometry geometry;
    TEXT(why, 256);
    const struct mkfs_request request = {.device_bytes = device_bytes, .slot_count = slot_count};
    assert_int_equal(mkfs_geometry_plan(&request, &geometry, &why), 0);
    return geometry;
}

static struct world *world_new(struct geometry geometry)
{
    static const struct block_device_operations device = {.submit = submit};
    static const struct environment_operations environment = {.random_u64 = next_serial};
    struct world *world = calloc(1, sizeof(*world));
    world->device = (struct block_device){.operations = &device,
                                          .size_bytes = geometry.block_count * BLOCK_BYTES,
                                          .sector_bytes = SECTOR_BYTES};
    world->environment = (struct environment){&environment, scheduler_new()};
    world->geometry = geometry;
    world->blocks = calloc(FORMAT_SLOT_COUNT_MAX + EVENT_ARCHIVE_BLOCKS_MAX, BLOCK_BYTES);
    for (int i = 0; i < NODES; i++)
        world->stores[i] = event_store_new(&(struct event_store_config){
            &world->environment, &world->device, &world->geometry, &world->change_count});
    return world;
}

static void world_free(struct world *world)
{
    for (int i = 0; i < NODES; i++)
        event_store_free(world->stores[i]);
    scheduler_free(world->environment.scheduler);
    free(world->blocks);
    free(world);
}

// Records of 150 bytes, with ids that count up. Returns what the first failure returned, or 0.
static int add(struct world *world, uint32_t slot, const char *kind, unsigned count)
{
    struct event_record records[32];
    char message[128] = "";
    memset(message, 'x', 150 - 33 - EVENT_TEXT_VM_ID - strlen(kind));
    assert_int_equal(event_store_refresh(world->stores[slot]), 0);
    while (count > 0) {
        uint32_t batch = count < 32 ? count : 32;
        for (uint32_t i = 0; i < batch; i++)
            records[i] = (struct event_record){
                .id = world->last_id + 1 + i,
                .order = world->last_id + 1 + i,
                .texts = {[EVENT_TEXT_KIND] = kind, [EVENT_TEXT_MESSAGE] = message}};
        int stored = event_store_append(world->stores[slot], slot, ALL_NODES, records, batch);
        if (stored < 0)
            return stored;
        world->last_id += (uint64_t)stored;
        count -= (unsigned)stored;
    }
    return 0;
}

// How many of the ids from `first` to `last` the node lists.
static unsigned listed(struct world *world, uint32_t slot, uint64_t first, uint64_t last)
{
    struct event_cursor cursor;
    struct event_record record;
    unsigned count = 0;
    memset(world->is_listed, 0, sizeof(world->is_listed));
    assert_int_equal(event_store_refresh(world->stores[slot]), 0);
    for (uint64_t change = 0;
         (change = event_store_next_change(world->stores[slot], change, &cursor)) != 0;) {
        while (event_block_next(&cursor, &record) > 0) {
            assert_in_range(record.id, 1, IDS_MAX - 1);
            count += record.id >= first && record.id <= last && !world->is_listed[record.id];
            world->is_listed[record.id] = true;
        }
    }
    return count;
}

static void test_long_texts_are_cut_between_characters(void **state)
{
    (void)state;
    char text[2001] = "";
    uint8_t bytes[EVENT_RECORD_BYTES_MAX];
    struct event_record record = {.id = 5, .time_ms = 6, .order = 7, .code = 1401, .level = 2}, got;
    for (size_t i = 0; i < 2000; i += 2)
        memcpy(text + i, "\xc3\xa4", 3);
    for (int i = 0; i < EVENT_TEXT_COUNT; i++)
        record.texts[i] = text;
    size_t length = event_record_encode(&record, 9, bytes);
    assert_int_equal(event_record_decode(bytes, length, 9, &got), length);
    assert_true(got.id == 5 && got.time_ms == 6 && got.order == 7 && got.code == 1401);
    assert_int_equal(strlen(got.texts[EVENT_TEXT_MESSAGE]), 638);
    assert_int_equal(strlen(got.texts[EVENT_TEXT_VM]), 94);
    assert_int_equal(event_record_decode(bytes, length - 1, 9, &got), 0);
    assert_int_equal(event_record_decode(bytes, length, 10, &got), 0);
    for (size_t bit = 0; bit < 8 * length; bit++) {
        bytes[bit / 8] ^= (uint8_t)(1 << bit % 8);
        assert_int_equal(event_record_decode(bytes, length, 9, &got), 0);
        bytes[bit / 8] ^= (uint8_t)(1 << bit % 8);
    }
}

static void test_a_record_needs_no_vm_id(void **state)
{
    (void)state;
    uint8_t bytes[EVENT_RECORD_BYTES_MAX];
    struct event_record record = {.texts[EVENT_TEXT_ORIGIN] = "HA"}, got;
    size_t length = event_record_encode(&record, 9, bytes);
    assert_int_equal(length, 33 + 6 + strlen("HA")); // as release 0.3.0 writes it
    assert_int_equal(event_record_decode(bytes, length, 9, &got), length);
    assert_string_equal(got.texts[EVENT_TEXT_VM_ID], "");
    record.texts[EVENT_TEXT_VM_ID] = "id";
    length = event_record_encode(&record, 9, bytes);
    assert_int_equal(event_record_decode(bytes, length, 9, &got), length);
    assert_string_equal(got.texts[EVENT_TEXT_ORIGIN], "HA");
    assert_string_equal(got.texts[EVENT_TEXT_VM_ID], "id");
}

static void test_archive_is_unused_space_however_the_volume_grows(void **state)
{
    (void)state;
    for (uint32_t slots = 1; slots <= FORMAT_SLOT_COUNT_MAX; slots++) {
        struct geometry g = plan((uint64_t)4 << 30, slots), grown = g;
        TEXT(why, 256);
        g.root_inode = grown.root_inode = g.ag_base_block + 40;
        assert_int_equal(geometry_grow(&grown, FORMAT_BLOCK_COUNT_MAX, &why), 0);
        assert_int_equal(geometry_event_archive_count(&grown), geometry_event_archive_count(&g));
        for (uint32_t i = 0; i < geometry_event_archive_count(&g); i++) {
            uint64_t block = geometry_event_archive_block(&g, i);
            assert_int_equal(block, geometry_event_archive_block(&grown, i));
            assert_true(block >= FORMAT_AG_MAP_BLOCK + grown.ag_map_block_count);
            assert_true(block >= geometry_slot_table_end(&g) && block < g.ag_base_block);
            assert_true(block < FORMAT_SUPERBLOCK_COPY_BLOCK || block >= geometry_journals_end(&g));
        }
    }
}

// The figures of docs/admin/monitoring.md.
static void test_archive_sizes(void **state)
{
    (void)state;
    const uint32_t sizes[][2] = {{4, 460},  {8, 428}, {16, 364}, {32, 239},
                                 {48, 111}, {61, 7},  {64, 239}};
    for (size_t i = 0; i < sizeof(sizes) / sizeof(sizes[0]); i++) {
        struct geometry g = plan((uint64_t)1 << 40, sizes[i][0]);
        assert_int_equal(geometry_event_archive_count(&g), sizes[i][1]);
    }
}

static void test_nodes_that_see_each_other_share_no_block(void **state)
{
    (void)state;
    for (uint32_t index = 0; index < 239; index++) {
        for (uint64_t others = 0; others < 64; others++)
            assert_false(event_archive_is_owner(index, 0, 3 | (others & 7) << 2) &&
                         event_archive_is_owner(index, 1, 3 | (others >> 3) << 2));
    }
}

static void test_three_nodes_keep_thousands(void **state)
{
    (void)state;
    struct world *world = world_new(plan((uint64_t)1 << 40, 32));
    for (uint32_t round = 0; round < 150; round++)
        assert_int_equal(add(world, round % NODES, "a", 30), 0);
    for (uint32_t slot = 0; slot < NODES; slot++)
        assert_int_equal(listed(world, slot, 1, 4500), 4500);
    for (uint32_t round = 0; round < 90; round++)
        assert_int_equal(add(world, round % NODES, "a", 100), 0);
    assert_int_equal(listed(world, 0, 1, 4500), 0);
    assert_int_equal(listed(world, 1, 9001, 13500), 4500);
    assert_true(listed(world, 2, 1, 13500) > 6000);
    world_free(world);
}

static void test_flood_keeps_other_kinds_and_nodes(void **state)
{
    (void)state;
    struct world *world = world_new(plan((uint64_t)1 << 40, 32));
    uint64_t rare[40];
    assert_int_equal(add(world, 1, "flood", 1000), 0);
    assert_int_equal(add(world, 0, "start", 400), 0);
    assert_int_equal(add(world, 0, "stop", 400), 0);
    for (size_t i = 0; i < 40; i++) {
        assert_int_equal(add(world, 0, "fence", 1), 0);
        rare[i] = world->last_id;
        assert_int_equal(add(world, 0, "flood", 200), 0);
    }
    assert_int_equal(listed(world, 2, world->last_id - 499, world->last_id), 500);
    assert_int_equal(listed(world, 2, 1, 1800), 1800);
    for (size_t i = 0; i < 40; i++)
        assert_true(world->is_listed[rare[i]]);
    world_free(world);
}

static void test_flood_of_ever_new_kinds_is_stored(void **state)
{
    (void)state;
    struct world *world = world_new(plan((uint64_t)1 << 40, 56));
    for (unsigned i = 0; i < 1500; i++) {
        TEXT(kind, 16);
        text_add(&kind, "k%u", i);
        assert_int_equal(add(world, 0, kind.bytes, 1), 0);
    }
    assert_int_equal(listed(world, 1, 1481, 1500), 20);
    world_free(world);
}

static void test_torn_write_loses_no_earlier_event(void **state)
{
    (void)state;
    for (unsigned before = 10; before <= 27; before += 17) { // 27 fill a block
        for (unsigned sectors = 1; sectors < 256; sectors += 7) {
            struct world *world = world_new(plan((uint64_t)1 << 40, 56));
            assert_int_equal(add(world, 0, "a", before), 0);
            world->torn_sectors = sectors;
            assert_int_equal(add(world, 0, "a", 15), -EIO);
            assert_int_equal(listed(world, 1, 1, before), before);
            assert_int_equal(add(world, 0, "a", 15), 0);
            assert_int_equal(listed(world, 1, 1, before + 15), before + 15);
            world_free(world);
        }
    }
}

static void test_without_archive_the_newest_stay(void **state)
{
    (void)state;
    struct geometry g = plan((uint64_t)1 << 40, 32);
    g.ag_base_block = geometry_journals_end(&g);
    struct world *world = world_new(g);
    for (uint64_t id = 1; id <= 100; id++) {
        assert_int_equal(add(world, 0, "a", 1), 0);
        assert_int_equal(listed(world, 1, id > 10 ? id - 9 : 1, id), id > 10 ? 10 : id);
    }
    world_free(world);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_long_texts_are_cut_between_characters),
        cmocka_unit_test(test_a_record_needs_no_vm_id),
        cmocka_unit_test(test_archive_is_unused_space_however_the_volume_grows),
        cmocka_unit_test(test_archive_sizes),
        cmocka_unit_test(test_nodes_that_see_each_other_share_no_block),
        cmocka_unit_test(test_three_nodes_keep_thousands),
        cmocka_unit_test(test_flood_keeps_other_kinds_and_nodes),
        cmocka_unit_test(test_flood_of_ever_new_kinds_is_stored),
        cmocka_unit_test(test_torn_write_loses_no_earlier_event),
        cmocka_unit_test(test_without_archive_the_newest_stay),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
