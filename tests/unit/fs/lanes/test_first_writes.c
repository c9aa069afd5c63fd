// SPDX-License-Identifier: Apache-2.0
// Offers of unwritten blocks, and the table of write-intent records. The simulator tests them with
// a file (tests/sim/export/guest_lives.c).
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <pthread.h>
#include <stdlib.h>

#include "base/block/block_device.h"
#include "base/memory.h"
#include "fs/lanes/first_writes.h"
#include "fs/lanes/pass.h"
#include "fs/lanes/receipt_table.h"

enum { THREADS = 4, RACED_BLOCKS = 2000 };

struct file {
    struct pass pass;
    struct first_writes *writes;
    struct receipts receipts;
    uint64_t collected_blocks;
};

static int set_up(void **state)
{
    struct file *file = memory_new(sizeof(*file));
    pass_init(&file->pass, NULL, NULL);
    file->writes = first_writes_new();
    atomic_store(&file->pass.first_writes, file->writes);
    *state = file;
    return 0;
}

static int tear_down(void **state)
{
    struct file *file = *state;
    first_writes_free(file->writes);
    pass_deinit(&file->pass);
    free(file);
    return 0;
}

static void offer(struct file *file, uint64_t block, uint64_t place, uint64_t count)
{
    first_writes_offer(file->writes, &file->receipts,
                       &(struct pass_extent){block, place, count, false, false}, true);
}

static bool begin(struct file *file, uint64_t block, uint64_t count, struct first_write *write)
{
    return first_write_begin(&file->pass, block * BLOCK_BYTES, count * BLOCK_BYTES, write);
}

// The place that was written; 0: the write was refused.
static uint64_t write_blocks(struct file *file, uint64_t block, uint64_t count)
{
    struct first_write write;
    bool is_done = begin(file, block, count, &write) && first_write_end(&file->pass, &write, 7);
    return is_done ? write.volume_block : 0;
}

static void count_blocks(void *context, uint64_t file_block, uint64_t block_count)
{
    (void)file_block;
    ((struct file *)context)->collected_blocks += block_count;
}

static uint32_t collect(struct file *file)
{
    return first_writes_collect(file->writes, &file->receipts, count_blocks, file).in_table;
}

static void only_whole_contiguous_offered_blocks_are_written(void **state)
{
    struct file *file = *state;
    struct first_write write;
    offer(file, 10, 5010, 290);
    offer(file, 300, 100, 100);
    assert_false(first_write_begin(&file->pass, 20 * BLOCK_BYTES + 512, BLOCK_BYTES, &write));
    assert_false(first_write_begin(&file->pass, 20 * BLOCK_BYTES, 512, &write));
    assert_int_equal(write_blocks(file, 9, 2), 0);
    assert_int_equal(write_blocks(file, 399, 2), 0);
    assert_int_equal(write_blocks(file, 299, 2), 0);
    assert_int_equal(write_blocks(file, 60, 240), 5060);
    assert_int_equal(write_blocks(file, 300, 100), 100);
    assert_int_equal(write_blocks(file, 59, 2), 0);
    assert_int_equal(write_blocks(file, 59, 1), 5059);
}

static void windows_that_share_a_slot_are_not_confused(void **state)
{
    struct file *file = *state;
    for (unsigned shift = 8; shift < 40; shift++)
        offer(file, UINT64_C(1) << shift, 1000 * (uint64_t)shift, 1);
    for (unsigned shift = 8; shift < 40; shift++) {
        bool is_evicted = shift >= 24 && shift < 39;
        assert_int_equal(write_blocks(file, UINT64_C(1) << shift, 1),
                         is_evicted ? 0 : 1000 * shift);
    }
}

static void a_write_in_flight_is_reported_and_can_be_cancelled(void **state)
{
    struct file *file = *state;
    struct first_write write;
    offer(file, 0, 1000, 256);
    assert_true(begin(file, 8, 4, &write));
    assert_false(first_writes_withdraw(file->writes, 0, 8));
    assert_false(first_writes_withdraw(file->writes, 12, 13));
    assert_true(first_writes_withdraw(file->writes, 11, 12));
    assert_int_equal(write_blocks(file, 12, 1), 0);
    first_writes_withdraw_all(file->writes);
    assert_false(first_write_end(&file->pass, &write, 0));
    assert_int_equal(write_blocks(file, 100, 1), 0);
    assert_int_equal(collect(file), 0);
}

static void a_commit_is_asked_for_once_and_keeps_later_records(void **state)
{
    struct file *file = *state;
    uint64_t block = 0;
    offer(file, 0, 1000, 2 * (uint64_t)RECEIPTS_MAX);
    while (write_blocks(file, block, 1) != 0)
        block++;
    assert_true(first_writes_are_due(file->writes, &file->receipts));
    uint32_t committed = collect(file);
    assert_int_equal(committed, block);
    while (write_blocks(file, block, 1) != 0)
        block++;
    assert_int_equal(block, RECEIPTS_MAX);
    first_writes_drop_receipts(file->writes, &file->receipts,
                               (struct receipt_counts){committed, 0});
    assert_int_equal(file->receipts.count, RECEIPTS_MAX - committed);
    for (uint32_t i = 0; i < file->receipts.count; i++) {
        const struct receipt *receipt = &file->receipts.all[i];
        assert_int_equal(receipt->file_block, committed + i);
        assert_int_equal(receipt->volume_block, 1000 + committed + i);
        assert_int_equal(receipt->block_count, 1);
        assert_int_equal(receipt->flags, RECEIPT_SETTLED);
        assert_int_equal(receipt->checksum, 7);
    }
    assert_int_equal(write_blocks(file, block, 1), 1000 + block);
}

static void *race(void *file)
{
    for (uint64_t block = 0; block < RACED_BLOCKS; block++)
        write_blocks(file, block, 1);
    return NULL;
}

static void each_block_goes_to_one_thread(void **state)
{
    struct file *file = *state;
    pthread_t threads[THREADS];
    offer(file, 0, 1000, RACED_BLOCKS);
    for (unsigned i = 0; i < THREADS; i++)
        assert_int_equal(pthread_create(&threads[i], NULL, race, file), 0);
    for (unsigned i = 0; i < 50; i++)
        offer(file, 0, 1000, RACED_BLOCKS);
    for (unsigned i = 0; i < THREADS; i++)
        pthread_join(threads[i], NULL);
    assert_int_equal(collect(file), RACED_BLOCKS);
    assert_int_equal(file->collected_blocks, RACED_BLOCKS);
}

// The layout that the first release left behind.
static void a_record_of_version_1_has_no_flags(void **state)
{
    union {
        struct {
            uint64_t file_block, volume_block;
            uint32_t block_count, checksum;
        } old;
        struct receipt now;
    } record = {.old = {1, 2, RECEIPT_BLOCKS_MAX, 4}};
    (void)state;
    assert_int_equal(record.now.block_count, RECEIPT_BLOCKS_MAX);
    assert_int_equal(record.now.flags, 0);
    assert_int_equal(record.now.checksum, 4);
}

#define FILE_TEST(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)

int main(void)
{
    const struct CMUnitTest tests[] = {
        FILE_TEST(only_whole_contiguous_offered_blocks_are_written),
        FILE_TEST(windows_that_share_a_slot_are_not_confused),
        FILE_TEST(a_write_in_flight_is_reported_and_can_be_cancelled),
        FILE_TEST(a_commit_is_asked_for_once_and_keeps_later_records),
        FILE_TEST(each_block_goes_to_one_thread),
        cmocka_unit_test(a_record_of_version_1_has_no_flags),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
