// SPDX-License-Identifier: Apache-2.0
// The fence history: which record wins, that the order of merging does not matter, and its block.
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include <cmocka.h>

#include "base/error.h"
#include "fs/format/fence_history.h"

static const struct geometry geometry = {.format_id = {7}, .slot_table_block = 19, .slot_count = 4};

static void add(struct fence_history *history, uint32_t node_id, uint64_t incarnation,
                enum fence_record_method method, uint64_t time_s)
{
    const struct fence_record record = {
        .node_id = node_id, .incarnation = incarnation, .method = method, .time_s = time_s};
    fence_history_add(history, &record);
}

static void test_best_record_wins(void **state)
{
    (void)state;
    struct fence_history history = {0};
    add(&history, 3, 10, FENCE_RECORD_UNKNOWN, 101);
    add(&history, 3, 10, FENCE_RECORD_UNKNOWN, 100);
    assert_int_equal(history.records[0].time_s, 100);
    add(&history, 3, 10, FENCE_RECORD_LEASE, 102);
    add(&history, 3, 9, FENCE_RECORD_RESERVATION, 50);
    add(&history, 0, 11, FENCE_RECORD_LEASE, 103);
    assert_int_equal(history.count, 1);
    assert_int_equal(history.records[0].method, FENCE_RECORD_LEASE);
}

static void test_only_a_later_mount_clears(void **state)
{
    (void)state;
    struct fence_history history = {0};
    add(&history, 3, 10, FENCE_RECORD_LEASE, 100);
    const struct fence_history old_block = history;
    fence_history_note_mount(&history, 3, 10);
    fence_history_note_mount(&history, 4, 11);
    fence_history_note_heartbeat(&history, 3, 11, 11);
    assert_true(fence_history_equal(&history, &old_block));

    fence_history_note_heartbeat(&history, 3, 11, 10);
    fence_history_merge(&history, &old_block);
    assert_int_equal(history.records[0].method, FENCE_RECORD_CLEARED);
    add(&history, 3, 11, FENCE_RECORD_UNKNOWN, 200);
    assert_int_equal(history.records[0].method, FENCE_RECORD_UNKNOWN);
}

// 100 hosts, more than fit. Each stride visits the same 1009 records in another order.
static void add_many(struct fence_history *history, uint32_t stride)
{
    for (uint32_t i = 0; i < 1009; i++) {
        uint32_t n = i * stride % 1009;
        add(history, 1 + n % 100, n / 300, (enum fence_record_method)(1 + n % 7), n % 3);
    }
}

static void test_order_does_not_matter(void **state)
{
    (void)state;
    struct fence_history first = {0};
    add_many(&first, 1);
    assert_int_equal(first.count, FENCE_HISTORY_RECORDS_MAX);
    for (uint32_t stride = 2; stride < 1009; stride += 53) {
        struct fence_history other = {0};
        add_many(&other, stride);
        assert_true(fence_history_equal(&first, &other));
        fence_history_merge(&other, &first);
        assert_true(fence_history_equal(&first, &other));
    }
}

static void test_block_round_trip(void **state)
{
    (void)state;
    struct fence_history history = {0}, decoded = {0};
    struct fence_history_disk disk;
    add_many(&history, 1);
    history.records[0].fencer_node_id = 2;
    history.records[0].cause = FENCE_CAUSE_COLD_START;
    fence_record_set_name(&history.records[0], "a-name-of-29-bytes.example.co");
    fence_record_set_name(&history.records[1], "a-name-of-30-bytes.example.com");
    fence_history_encode(&disk, &geometry, 2, &history);
    assert_int_equal(fence_history_merge_block(&decoded, &disk, &geometry, 2), 0);
    assert_true(fence_history_equal(&history, &decoded));
    assert_string_equal(decoded.records[0].name, "a-name-of-29-bytes.example.co");
    assert_string_equal(decoded.records[1].name, "");
}

static void test_invalid_blocks_are_ignored(void **state)
{
    (void)state;
    static const size_t offsets[] = {
        offsetof(struct fence_history_disk, layout),
        offsetof(struct fence_history_disk, record_count),
        offsetof(struct fence_history_disk, records[63].method),
        offsetof(struct fence_history_disk, records[63].cause),
        offsetof(struct fence_history_disk, records[63].name[FENCE_RECORD_NAME_BYTES - 1]),
    };
    struct fence_history history = {0}, decoded = {0};
    struct fence_history_disk disk = {0};
    add_many(&history, 1);
    assert_true(fence_history_merge_block(&decoded, &disk, &geometry, 2) < 0);
    for (size_t i = 0; i < sizeof(offsets) / sizeof(offsets[0]); i++) {
        fence_history_encode(&disk, &geometry, 2, &history);
        assert_true(fence_history_merge_block(&decoded, &disk, &geometry, 1) < 0);
        ((uint8_t *)&disk)[offsets[i]] = 65;
        assert_true(fence_history_merge_block(&decoded, &disk, &geometry, 2) < 0);
        format_block_seal(&disk, 0);
        assert_int_equal(fence_history_merge_block(&decoded, &disk, &geometry, 2),
                         -ERROR_BLOCK_CONTENT);
    }
    assert_int_equal(decoded.count, 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_best_record_wins),
        cmocka_unit_test(test_only_a_later_mount_clears),
        cmocka_unit_test(test_order_does_not_matter),
        cmocka_unit_test(test_block_round_trip),
        cmocka_unit_test(test_invalid_blocks_are_ignored),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
