// SPDX-License-Identifier: Apache-2.0
// Operations at the ends of fixed sizes. What a transaction may cost grows with the depth of the
// trees, and what the journal admits does not. With the smallest journal and large, fragmented
// groups, every operation must still fit.
#include <errno.h>
#include <linux/falloc.h>
#include <stdio.h>
#include <sys/stat.h>

#include "fs/admin/lun_room.h"
#include "fs/allocator/allocator_discard.h"
#include "fs/format/lun_table_store.h"
#include "fs/operations/holder_mark.h"
#include "fs/volume/volume.h"
#include "tests/unit/fs/operation_world.h"

enum {
    // One in two of these blocks becomes an extent, a free extent and a counted range: more than
    // trees of two levels hold.
    DISK_BLOCKS = 60000,
    SCATTERED_COUNT = 200,
    PUNCH = FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE,
};

static struct open_file *create_open(struct operation_world *w, const char *name, uint64_t *inode)
{
    struct attributes made;
    assert_int_equal(make_file(w, name, &made), 0);
    *inode = made.inode;
    return open_by_number(w, made.inode);
}

static void allocate(struct operation_world *w, struct open_file *file, int mode, uint64_t block,
                     uint64_t count)
{
    assert_int_equal(
        operation_allocate(w->volume, file, mode, block * BLOCK_BYTES, count * BLOCK_BYTES), 0);
}

static void write_blocks(struct operation_world *w, struct open_file *file, uint64_t block,
                         size_t count, int value)
{
    uint8_t *bytes = block_buffer_new(count * BLOCK_BYTES);
    memset(bytes, value, count * BLOCK_BYTES);
    assert_int_equal(
        operation_write(w->volume, file, block * BLOCK_BYTES, bytes, count * BLOCK_BYTES),
        count * BLOCK_BYTES);
    free(bytes);
}

static void write_scattered(struct operation_world *w, struct open_file *file, int value)
{
    for (uint64_t i = 0; i < SCATTERED_COUNT; i++)
        write_blocks(w, file, i * (DISK_BLOCKS / SCATTERED_COUNT), 1 + i % 5, value);
    assert_int_equal(operation_sync_file(w->volume, file, true), 0);
}

static void expect_block(struct operation_world *w, struct open_file *file, uint64_t block,
                         int value)
{
    uint8_t *bytes = block_buffer_new(3 * BLOCK_BYTES), *middle = bytes + BLOCK_BYTES;
    assert_int_equal(operation_read(w->volume, file, block * BLOCK_BYTES, middle, BLOCK_BYTES),
                     BLOCK_BYTES);
    assert_true(middle[0] == value && memcmp(middle, middle + 1, BLOCK_BYTES - 1) == 0);
    free(bytes);
}

static uint64_t make_directory(struct operation_world *w, const char *name, unsigned file_count,
                               int name_length)
{
    struct attributes directory, file;
    char file_name[FORMAT_NAME_BYTES_MAX + 1];
    assert_int_equal(
        operation_make_directory(w->volume, w->root, name, 0755, &test_user, &directory), 0);
    for (unsigned i = 0; i < file_count; i++) {
        snprintf(file_name, sizeof(file_name), "%0*u", name_length, i);
        assert_int_equal(operation_create(w->volume, directory.inode, file_name, S_IFREG | 0644, 0,
                                          &test_user, -1, &file, NULL),
                         0);
    }
    return directory.inode;
}

// As a revert does: `count` files, of which `old_count` replace one.
static void replace_files(struct operation_world *w, unsigned count, unsigned old_count,
                          int name_length)
{
    struct attributes now;
    char name[32];
    snprintf(name, sizeof(name), "vm%u", count);
    uint64_t from = make_directory(w, "staged", count, name_length),
             to = make_directory(w, name, old_count, name_length);
    assert_int_equal(operation_replace_files(w->volume, from, to), 0);
    assert_int_equal(operation_get_attributes(w->volume, to, &now), 0);
    assert_int_equal(now.stat.st_size, count);
    assert_int_equal(operation_remove_directory(w->volume, w->root, "staged"), 0);
    free_blocks(w); // the old files leave the orphan list
}

static void using_deep_trees(void *argument)
{
    struct operation_world *w = argument;
    uint64_t disk_inode, snapshot_inode, free_before = free_blocks(w);
    struct open_file *disk = create_open(w, "disk", &disk_inode);
    struct open_file *snapshot = create_open(w, "snapshot", &snapshot_inode);
    for (uint64_t block = 0; block < DISK_BLOCKS; block += 200)
        write_blocks(w, disk, block, 200, 1);
    for (uint64_t block = 0; block < DISK_BLOCKS; block += 2)
        allocate(w, disk, PUNCH, block, 1);
    write_scattered(w, disk, 2);
    assert_int_equal(operation_clone(w->volume, disk_inode, snapshot), 0);
    write_scattered(w, disk, 3);
    allocate(w, disk, FALLOC_FL_ZERO_RANGE, 1000, 1000);
    allocate(w, disk, PUNCH, 3000, 1000);
    for (uint64_t block = 0; block < DISK_BLOCKS; block += DISK_BLOCKS / SCATTERED_COUNT) {
        bool is_zero = block / 1000 == 1 || block / 1000 == 3;
        expect_block(w, disk, block, is_zero ? 0 : 3);
        expect_block(w, snapshot, block, 2);
    }
    assert_int_equal(operation_release(w->volume, disk), 0);
    assert_int_equal(operation_release(w->volume, snapshot), 0);
    replace_files(w, 48, 48, 12);
    replace_files(w, 20, 10, FORMAT_NAME_BYTES_MAX);
    assert_int_equal(operation_unlink(w->volume, w->root, "snapshot"), 0);
    assert_int_equal(operation_unlink(w->volume, w->root, "disk"), 0);
    assert_true(free_blocks(w) > free_before - DISK_BLOCKS / 100);
}

static void test_deep_trees_fit_the_smallest_journal(void **state)
{
    operation_world_run(*state, using_deep_trees);
}

// 64 nodes restart one after another, many times, beside a mount that stays.
static void test_view_history_keeps_the_members(void **state)
{
    static struct view_history history;
    uint64_t members[64], epoch = 1;
    (void)state;
    for (unsigned i = 0; i < 64; i++)
        members[i] = i + 1;
    for (; epoch <= 4 * VIEW_HISTORY_MAX; epoch++) {
        members[1 + epoch % 63] = 100 + epoch;
        view_history_add(&history, epoch, members, 64);
    }
    const struct holder_mark seen = {.is_known = 1};
    for (unsigned i = 0; i < 64; i++) {
        struct holder_mark now = {members[i], epoch - 1, .writer_count = 3, .is_known = 1};
        assert_false(holder_mark_shows_rival(&history, &seen, &now, HOLDER_WRITER));
        now.epoch = epoch;
        assert_true(holder_mark_shows_rival(&history, &seen, &now, HOLDER_WRITER));
    }
}

// --- more runs of free space than two tables hold ------------------------------------------------

enum {
    HOLE_COUNT = 90000,
    HOLE_BLOCKS = 768,
    DISCARD_NOTES_MAX = 65536,
    ROOM_RUNS_MAX = LUN_TABLE_PARTS_MAX * LUN_TABLE_PART_PIECES / 2,
};

// The holes are nearly all the free space. The first has room for a LUN's table.
static void perforate(struct operation_world *w)
{
    struct statvfs space;
    uint64_t inode;
    struct open_file *file = create_open(w, "filler", &inode);
    assert_int_equal(operation_statfs(w->volume, &space), 0);
    allocate(w, file, 0, 0, space.f_bavail - 16384);
    for (uint64_t i = 0; i < HOLE_COUNT; i++)
        allocate(w, file, PUNCH, 2 * i * HOLE_BLOCKS, HOLE_BLOCKS);
    allocate(w, file, PUNCH, 0, 32768);
    assert_int_equal(operation_release(w->volume, file), 0);
}

static uint64_t discards_until_idle(struct operation_world *w)
{
    uint64_t count;
    do {
        count = sim_disk_counts_get(w->disk).discard_count;
        free_blocks(w); // takes seconds
    } while (sim_disk_counts_get(w->disk).discard_count != count);
    return count;
}

static void trim_finds_what_was_not_noted(struct operation_world *w)
{
    struct trim_status trim;
    assert_in_range(discards_until_idle(w), DISCARD_NOTES_MAX - 100, HOLE_COUNT - 10000);
    assert_int_equal(trim_start(w->volume), 0);
    discards_until_idle(w);
    trim_status_get(w->volume, &trim);
    assert_false(trim.is_running);
    assert_int_equal(trim.ended, 0);
    assert_true(trim.block_count >= (uint64_t)HOLE_COUNT * HOLE_BLOCKS);
}

// As if the volume's end were a LUN that leaves, of the size of so many holes.
static int make_room(struct operation_world *w, uint64_t hole_count, struct text *why)
{
    struct geometry g = w->volume->geometry;
    const struct lun_table_store store = {
        .device = w->volume->device, .scheduler = w->scheduler, .geometry = &g};
    struct lun_room room;
    struct lun_table *table;
    g.further_lun_count = g.moving_lun = 1;
    g.further_luns[0].start_block = g.block_count - hole_count * HOLE_BLOCKS;
    int result = lun_room_make(&room, w->volume, &g, &(bool){false}, why);
    if (result != 0)
        return result;
    g.further_luns[0].id = room.lun_id;
    assert_int_equal(lun_table_read(&store, 1, &table, why), 0);
    assert_int_equal(table->own_count, LUN_TABLE_PARTS_MAX * LUN_TABLE_COPIES);
    assert_true(table->piece_count > hole_count - 1000);
    free(table);
    lun_room_close(&room, w->volume);
    return 0;
}

static void use_perforated_volume(void *argument)
{
    struct operation_world *w = argument;
    TEXT(why, 256);
    perforate(w);
    trim_finds_what_was_not_noted(w);
    w->volume->options.discards = false; // saves time
    assert_int_equal(make_room(w, ROOM_RUNS_MAX + 1000, &why), -ENOSPC);
    assert_non_null(strstr(why.bytes, "too fragmented"));
    operation_reclaim(w->volume);
    free_blocks(w);
    // It needs the same blocks.
    if (make_room(w, ROOM_RUNS_MAX - 500, &why) != 0)
        fail_msg("%s", why.bytes);
}

static void test_free_runs_outnumber_notes_and_lun_table(void **state)
{
    operation_world_run(*state, use_perforated_volume);
}

static int setup_for_holes(void **state)
{
    return operation_world_setup_size(state, (uint64_t)540 << 30);
}

// Two slots have eight groups of 1 GiB.
static int setup_large(void **state)
{
    return operation_world_setup_size(state, (uint64_t)8 << 30);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(test_deep_trees_fit_the_smallest_journal, setup_large,
                                        operation_world_teardown),
        cmocka_unit_test_setup_teardown(test_free_runs_outnumber_notes_and_lun_table,
                                        setup_for_holes, operation_world_teardown),
        cmocka_unit_test(test_view_history_keeps_the_members),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
