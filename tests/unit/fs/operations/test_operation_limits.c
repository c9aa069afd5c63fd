// SPDX-License-Identifier: Apache-2.0
// Operations at the ends of fixed sizes. What a transaction may cost grows with the depth of the
// trees, and what the journal admits does not. With the smallest journal and large, fragmented
// groups, every operation must still fit.
#include <linux/falloc.h>
#include <stdio.h>
#include <sys/stat.h>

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
        view_history_add(&history, epoch, members, 64, false);
    }
    const struct holder_mark seen = {.is_known = 1};
    for (unsigned i = 0; i < 64; i++) {
        struct holder_mark now = {members[i], epoch - 1, .writer_count = 3, .is_known = 1};
        assert_false(holder_mark_shows_rival(&history, &seen, &now, HOLDER_WRITER));
        now.epoch = epoch;
        assert_true(holder_mark_shows_rival(&history, &seen, &now, HOLDER_WRITER));
    }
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
        cmocka_unit_test(test_view_history_keeps_the_members),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
