// SPDX-License-Identifier: Apache-2.0
// Labels, UUIDs and sizes of volumes that exist.
#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include <cmocka.h>

#include "base/error.h"
#include "base/text.h"
#include "fs/format/format_change.h"
#include "mkfs/geometry.h"

static struct geometry geometry_of(uint64_t bytes, uint32_t slots)
{
    struct mkfs_request request = {.device_bytes = bytes, .slot_count = slots};
    struct geometry g;
    TEXT(why, 256);
    assert_int_equal(mkfs_geometry_plan(&request, &g, &why), 0);
    return g;
}

static void test_label(void **state)
{
    char label[FORMAT_LABEL_BYTES], longest[FORMAT_LABEL_BYTES + 1];
    TEXT(why, 128);
    (void)state;
    memset(label, 'x', sizeof(label));
    assert_int_equal(format_label_set(label, "Ställ 1", &why), 0);
    assert_string_equal(label, "Ställ 1");
    for (size_t i = strlen(label); i < sizeof(label); i++)
        assert_int_equal(label[i], 0);
    memset(longest, 'y', sizeof(longest));
    longest[FORMAT_LABEL_BYTES] = '\0';
    assert_int_equal(format_label_set(label, longest, &why), -EINVAL);
    assert_string_equal(why.bytes, "the label is too long: 64 bytes (maximum: 63)");
    assert_string_equal(label, "Ställ 1"); // as it was
    longest[FORMAT_LABEL_BYTES - 1] = '\0';
    assert_int_equal(format_label_set(label, longest, &why), 0);
    assert_int_equal(format_label_set(label, "a\nb", &why), -EINVAL);
    assert_int_equal(format_label_set(label, "\xc0\x80", &why), -EINVAL);
}

static void test_uuid_is_a_random_one(void **state)
{
    const uint64_t random[2] = {0, UINT64_MAX};
    uint8_t uuid[16];
    (void)state;
    format_uuid_make(uuid, random);
    assert_int_equal(uuid[6] >> 4, 4);
    assert_int_equal(uuid[8] >> 6, 2);
}

// What stands on the volume stays where it is: only what is behind it changes.
static void check_grown(const struct geometry *before, const struct geometry *after)
{
    const char *reason = NULL;
    assert_int_equal(geometry_check(after, &reason), 0);
    assert_int_equal(after->slot_table_block, before->slot_table_block);
    assert_int_equal(after->journal_block, before->journal_block);
    assert_int_equal(after->ag_base_block, before->ag_base_block);
    assert_int_equal(after->ag_block_shift, before->ag_block_shift);
    assert_true(after->ag_count >= before->ag_count);
    assert_true(after->feature_incompat & FEATURE_INCOMPAT_GROWN);
    for (uint32_t ag = 0; ag < before->ag_count; ag++)
        assert_true(geometry_ag_block_count(after, ag) >= geometry_ag_block_count(before, ag));
    uint64_t used = after->ag_base_block;
    for (uint32_t ag = 0; ag < after->ag_count; ag++)
        used += geometry_ag_block_count(after, ag);
    assert_true(after->block_count - 1 - used < FORMAT_AG_BLOCKS_MIN);
}

static void test_grows_by_any_number_of_blocks(void **state)
{
    static const uint32_t slots[] = {2, 4, 31, 32, 64};
    TEXT(why, 256);
    (void)state;
    for (size_t i = 0; i < sizeof(slots) / sizeof(slots[0]); i++) {
        struct geometry before = geometry_of((UINT64_C(2) << 30) + 12345 * 512, slots[i]);
        for (uint64_t more = 1; more < 40000; more = more * 3 + 1) {
            struct geometry after = before;
            assert_int_equal(geometry_grow(&after, before.block_count + more, &why), 0);
            assert_int_equal(after.block_count, before.block_count + more);
            check_grown(&before, &after);
        }
    }
}

static void test_nothing_to_gain(void **state)
{
    struct geometry g = geometry_of(UINT64_C(1) << 30, 4), before = g;
    TEXT(why, 256);
    (void)state;
    assert_int_equal(geometry_grow(&g, g.block_count, &why), -EALREADY);
    assert_int_equal(geometry_grow(&g, g.block_count - 1, &why), -EALREADY);
    assert_memory_equal(&g, &before, sizeof(g));
    assert_non_null(strstr(why.bytes, "the LUN has no additional space"));
}

// The map of groups stands between other things: the largest LUN is taken as far as it has room.
static void test_grows_as_far_as_the_map(void **state)
{
    struct geometry before = geometry_of(UINT64_C(1) << 30, 4), after = before;
    TEXT(why, 256);
    (void)state;
    assert_int_equal(geometry_grow(&after, UINT64_C(1) << 47, &why), 0);
    check_grown(&before, &after);
    assert_int_equal(after.ag_count, AG_MAP_BITS_PER_BLOCK);
    assert_int_equal(geometry_grow(&after, UINT64_C(1) << 47, &why), -EALREADY);
    assert_non_null(strstr(why.bytes, "allocation group map"));
    before = after = geometry_of(UINT64_C(64) << 40, 32);
    assert_int_equal(geometry_grow(&after, FORMAT_BLOCK_COUNT_MAX * 2, &why), 0);
    check_grown(&before, &after);
    assert_int_equal(after.block_count, FORMAT_BLOCK_COUNT_MAX);
}

// --- LUNs ------------------------------------------------------------------------------------

static void read_back(const struct geometry *written)
{
    struct superblock_disk disk;
    struct geometry read;
    format_superblock_encode(&disk, written, FORMAT_SUPERBLOCK_BLOCK);
    assert_int_equal(format_superblock_decode(&disk, geometry_first_lun_blocks(written), &read), 0);
    assert_memory_equal(&read, written, sizeof(read));
    assert_int_equal(format_superblock_decode(&disk, geometry_first_lun_blocks(written) - 1, &read),
                     -ERROR_VOLUME_SHRUNK);
    for (size_t i = 512; i < sizeof(disk); i++) // a torn write leaves a whole one
        assert_int_equal(((uint8_t *)&disk)[i], 0);
}

static void test_luns_join_one_after_the_other(void **state)
{
    struct geometry first = geometry_of(UINT64_C(1) << 30, 4), g = first;
    TEXT(why, 256);
    (void)state;
    for (uint64_t i = 1; i <= FORMAT_FURTHER_LUNS_MAX; i++) {
        uint64_t start = g.block_count;
        struct geometry before = g;
        assert_int_equal(geometry_name_lun(&g, 1000 + i, &why), 0);
        read_back(&g);
        assert_int_equal(geometry_name_lun(&g, i, &why), 0); // in place of that one
        assert_int_equal(geometry_used_lun_count(&g), i - 1);
        read_back(&g);
        struct geometry forgotten = g;
        geometry_forget_lun(&forgotten);
        assert_memory_equal(&forgotten, &before, sizeof(before));
        assert_int_equal(geometry_grow(&g, start + 10000 + i, &why), 0);
        assert_int_equal(geometry_used_lun_count(&g), i);
        assert_int_equal(g.further_luns[i - 1].start_block, start);
        assert_int_equal(geometry_first_lun_blocks(&g), first.block_count);
        read_back(&g);
    }
    assert_int_equal(geometry_name_lun(&g, 99, &why), -ENOSPC);
    assert_non_null(strstr(why.bytes, "13 LUNs"));
}

static void test_lun_leaves(void **state)
{
    struct geometry g = geometry_of(UINT64_C(1) << 30, 4);
    TEXT(why, 256);
    (void)state;
    for (uint64_t i = 1; i <= 2; i++) {
        assert_int_equal(geometry_name_lun(&g, i, &why), 0);
        assert_int_equal(geometry_grow(&g, g.block_count + 10000 * i, &why), 0);
    }
    struct geometry before = g;
    assert_int_equal(geometry_name_lun(&g, 3, &why), 0);
    assert_int_equal(geometry_move_lun(&g, 3, &why), -EINVAL); // it holds nothing
    assert_int_equal(geometry_move_lun(&g, 1, &why), 1);
    assert_int_equal(geometry_lun_end(&g, 0) - g.further_luns[0].start_block, 10000);
    assert_int_equal(geometry_lun_end(&g, 1) - g.further_luns[1].start_block, 20000);
    read_back(&g);
    struct geometry forgotten = g;
    geometry_forget_lun(&forgotten);
    assert_memory_equal(&forgotten, &before, sizeof(before));
    geometry_exchange_lun(&g);
    assert_true(g.further_luns[0].id == 3 && g.further_luns[2].id == 1);
    assert_int_equal(g.further_luns[0].start_block, before.further_luns[0].start_block);
    read_back(&g);
    geometry_forget_lun(&g);
    assert_true(g.lun_epoch == 1 && g.further_lun_count == 2);
    read_back(&g);
    g.moving_lun = 1; // to where?
    assert_int_equal(geometry_check(&g, NULL), -ERROR_SUPERBLOCK_GEOMETRY);
}

static void test_table_that_cannot_be(void **state)
{
    struct geometry good = geometry_of(UINT64_C(1) << 30, 4), bad;
    const char *reason;
    TEXT(why, 256);
    (void)state;
    for (uint64_t i = 1; i <= 2; i++) {
        assert_int_equal(geometry_name_lun(&good, i, &why), 0);
        assert_int_equal(geometry_grow(&good, good.block_count + 10000, &why), 0);
    }
    assert_int_equal(geometry_check(&good, &reason), 0);
    for (int i = 0; i < 6; i++) {
        bad = good;
        if (i == 0)
            bad.further_luns[1].start_block = bad.further_luns[0].start_block;
        else if (i == 1)
            bad.further_luns[1].start_block = bad.block_count + 1;
        else if (i == 2)
            bad.further_luns[0].start_block = bad.journal_block;
        else if (i == 3)
            bad.further_luns[0].id = 0;
        else if (i == 4)
            bad.further_lun_count = FORMAT_FURTHER_LUNS_MAX + 1;
        else
            bad.further_lun_count = UINT32_MAX; // as from a device_count of 0
        assert_int_equal(geometry_check(&bad, &reason), -ERROR_SUPERBLOCK_GEOMETRY);
        assert_non_null(strstr(reason, "LUN"));
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_label),
        cmocka_unit_test(test_uuid_is_a_random_one),
        cmocka_unit_test(test_grows_by_any_number_of_blocks),
        cmocka_unit_test(test_nothing_to_gain),
        cmocka_unit_test(test_grows_as_far_as_the_map),
        cmocka_unit_test(test_luns_join_one_after_the_other),
        cmocka_unit_test(test_lun_leaves),
        cmocka_unit_test(test_table_that_cannot_be),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
