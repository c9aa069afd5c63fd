// SPDX-License-Identifier: Apache-2.0
// The pure parts of vhd/: the map, both formats' fields, paths to parents.
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "base/error.h"
#include "vhd/format/parent_path.h"
#include "vhd/format/vhd_format.h"
#include "vhd/format/vhdx_locator.h"
#include "vhd/map.h"

#define MIB ((uint64_t)1 << 20)
#define GIB ((uint64_t)1 << 30)

// --- the map ---------------------------------------------------------------------------------

static void expect_extent(const struct vhd_map *map, uint64_t offset, uint64_t length,
                          struct vhd_extent wanted)
{
    struct vhd_extent got = vhd_map_lookup(map, offset, length);
    assert_int_equal(got.source, wanted.source);
    assert_int_equal(got.can_write, wanted.can_write);
    assert_int_equal(got.file_offset, wanted.file_offset);
    assert_int_equal(got.length, wanted.length);
}

static void lookup_joins_what_lies_together(void **state)
{
    (void)state;
    struct vhd_map map;
    vhd_map_init_blocks(&map, 10 * MIB + 512, 20, VHD_BLOCK_ZEROES);
    assert_int_equal(map.block_count, 11);
    vhd_map_set(&map, 1, VHD_BLOCK_WHOLE, 5 * MIB);
    vhd_map_set(&map, 2, VHD_BLOCK_WHOLE, 6 * MIB);
    vhd_map_set(&map, 3, VHD_BLOCK_WHOLE, 9 * MIB);
    vhd_map_set(&map, 4, VHD_BLOCK_READABLE, 10 * MIB);
    vhd_map_set(&map, 6, VHD_BLOCK_MIXED, 20 * MIB);
    vhd_map_set(&map, 7, VHD_BLOCK_MIXED, 21 * MIB);
    expect_extent(&map, 0, 8 * MIB, (struct vhd_extent){VHD_SOURCE_ZEROES, false, 0, MIB});
    expect_extent(&map, MIB + 512, 8 * MIB,
                  (struct vhd_extent){VHD_SOURCE_FILE, true, 5 * MIB + 512, 2 * MIB - 512});
    expect_extent(&map, 3 * MIB, 2 * MIB, (struct vhd_extent){VHD_SOURCE_FILE, true, 9 * MIB, MIB});
    expect_extent(&map, 4 * MIB, 512, (struct vhd_extent){VHD_SOURCE_FILE, false, 10 * MIB, 512});
    expect_extent(&map, 6 * MIB, 2 * MIB, (struct vhd_extent){VHD_SOURCE_MIXED, false, 0, MIB});
    expect_extent(&map, 8 * MIB, 2 * MIB + 512,
                  (struct vhd_extent){VHD_SOURCE_ZEROES, false, 0, 2 * MIB + 512});
    vhd_map_deinit(&map);
}

static void next_finds_every_block(void **state)
{
    (void)state;
    struct vhd_map map;
    static const uint64_t blocks[] = {0, 511, 512, 70000, 99999};
    vhd_map_init_blocks(&map, 100000 * MIB, 20, VHD_BLOCK_PARENT);
    for (size_t i = 0; i < 5; i++)
        vhd_map_set(&map, blocks[i], VHD_BLOCK_WHOLE, MIB);
    uint64_t at = vhd_map_next(&map, 0);
    for (size_t i = 0; i < 5; i++, at = vhd_map_next(&map, at + 1))
        assert_int_equal(at, blocks[i]);
    assert_int_equal(at, 100000);
    vhd_map_deinit(&map);
}

// --- VHD -------------------------------------------------------------------------------------

static struct vhd_footer_disk footer_of(const char *creator, uint64_t size_bytes)
{
    struct vhd_footer_disk footer = {
        .cookie = "conectix",
        .version = be32_make(VHD_VERSION),
        .disk_type = be32_make(VHD_TYPE_DYNAMIC),
    };
    memcpy(footer.creator, creator, 4);
    vhd_footer_set_size(&footer, size_bytes);
    vhd_footer_seal(&footer);
    return footer;
}

static void geometry_is_the_specification_s(void **state)
{
    (void)state;
    static const struct {
        uint64_t size_bytes;
        unsigned cylinders, heads, sectors;
    } rows[] = {
        {512, 0, 4, 17},     {1 * MIB, 30, 4, 17},           {100 * MIB, 1003, 12, 17},
        {GIB, 2080, 16, 63}, {136365211648, 65278, 16, 255}, {2040 * GIB, 65535, 16, 255},
    };
    for (size_t i = 0; i < sizeof(rows) / sizeof(rows[0]); i++) {
        struct vhd_footer_disk footer = footer_of("win ", rows[i].size_bytes);
        assert_int_equal(be16_get(footer.cylinders), rows[i].cylinders);
        assert_int_equal(footer.heads, rows[i].heads);
        assert_int_equal(footer.sectors, rows[i].sectors);
    }
}

static void size_goes_by_the_creator(void **state)
{
    (void)state;
    struct vhd_footer_disk footer = footer_of("vpc ", 136365211648);
    assert_int_equal(vhd_footer_size_bytes(&footer), 136363130880);
    footer = footer_of("win ", 136365211648);
    assert_int_equal(vhd_footer_size_bytes(&footer), 136365211648);
    footer = footer_of("vpc ", 1024 * GIB); // more than the geometry can say
    assert_int_equal(vhd_footer_size_bytes(&footer), 1024 * GIB);
}

static void footer_is_verified(void **state)
{
    (void)state;
    struct vhd_footer_disk footer = footer_of("win ", 2040 * GIB);
    TEXT(why, 256);
    assert_int_equal(vhd_footer_verify(&footer, &why), 0);
    footer.uuid[3] ^= 1;
    assert_int_equal(vhd_footer_verify(&footer, &why), -ERROR_IMAGE_FOOTER);
    footer = footer_of("win ", 2040 * GIB + 512);
    assert_int_equal(vhd_footer_verify(&footer, &why), -ERROR_IMAGE_SIZE);
    footer = footer_of("win ", GIB);
    footer.disk_type = be32_make(6);
    vhd_footer_seal(&footer);
    assert_int_equal(vhd_footer_verify(&footer, &why), -ERROR_IMAGE_FEATURE);
}

// --- VHDX ------------------------------------------------------------------------------------

static void entries_stand_between_bitmaps(void **state)
{
    (void)state;
    uint64_t ratio = vhdx_chunk_ratio(512, 32 * MIB);
    assert_int_equal(ratio, 128);
    assert_int_equal(vhdx_chunk_ratio(4096, MIB), 32768);
    assert_int_equal(vhdx_payload_index(127, ratio), 127);
    assert_int_equal(vhdx_payload_index(128, ratio), 129);
    assert_int_equal(vhdx_bitmap_index(127, ratio), 128);
    assert_int_equal(vhdx_bitmap_index(128, ratio), 257);
    assert_int_equal(vhdx_table_entries(128, ratio, false), 128);
    assert_int_equal(vhdx_table_entries(129, ratio, false), 130);
    assert_int_equal(vhdx_table_entries(1, ratio, true), 129);
}

static void locator_comes_back(void **state)
{
    (void)state;
    struct vhdx_guid write = {{1, 2, 3, 4, 5, 6, 7, 8, 9}}, write2 = {{9, 8, 7}};
    struct vhdx_locator locator;
    uint8_t item[4096];
    TEXT(why, 256);
    uint32_t length = vhdx_locator_encode(&write, &write2, "../a/b \xc3\xa4.vhdx", "/x/b.vhdx",
                                          item, sizeof(item));
    assert_int_not_equal(length, 0);
    assert_int_equal(vhdx_locator_decode(item, length, &locator, &why), 0);
    assert_true(vhdx_guid_equal(&locator.write, &write));
    assert_true(vhdx_guid_equal(&locator.write2, &write2));
    assert_string_equal(locator.paths[0], "../a/b \xc3\xa4.vhdx");
    assert_string_equal(locator.paths[1], "/x/b.vhdx");
    assert_null(locator.paths[2]);
    free(locator.paths[0]);
    free(locator.paths[1]);
    for (uint32_t i = 0; i < length; i++) // cut off anywhere, nothing is read behind the end
        if (vhdx_locator_encode(&write, &write2, "x", NULL, item, i) != 0)
            assert_true(i > 200);
}

// --- paths -----------------------------------------------------------------------------------

static void expect_path(const char *units, size_t length, const char *wanted)
{
    char *path = vhd_path_from_utf16(units, length, false);
    if (wanted == NULL)
        assert_null(path);
    else
        assert_string_equal(path, wanted);
    free(path);
}
#define EXPECT_PATH(literal, wanted)                                                               \
    expect_path((const char *)(literal), sizeof(literal) - 2, wanted)

static void windows_paths_are_understood(void **state)
{
    (void)state;
    EXPECT_PATH(u".\\parent.vhd", "parent.vhd");
    EXPECT_PATH(u"..\\a b\\parent.vhd", "../a b/parent.vhd");
    EXPECT_PATH(u"C:\\vm\\parent.vhd", "/vm/parent.vhd");
    EXPECT_PATH(u"\\\\?\\C:\\vm\\parent.vhdx", "/vm/parent.vhdx");
    EXPECT_PATH(u"\\\\?\\Volume{26A21BDA}\\p.vhdx", "/p.vhdx");
    EXPECT_PATH(u"\U0001f4be.vhd", "\xf0\x9f\x92\xbe.vhd");
    EXPECT_PATH(u"a\nb", NULL);
    EXPECT_PATH(u"", NULL);
    static const uint16_t half[] = {0xd83d, 'a'};
    expect_path((const char *)half, sizeof(half), NULL);
}

static void urls_are_understood(void **state)
{
    (void)state;
    static const char url[] = "file://localhost/vm/a%20b.vhd";
    char *path = vhd_path_from_url(url, sizeof(url));
    assert_string_equal(path, "/vm/a b.vhd");
    free(path);
    assert_null(vhd_path_from_url("http://x/y", 10));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(lookup_joins_what_lies_together),
        cmocka_unit_test(next_finds_every_block),
        cmocka_unit_test(geometry_is_the_specification_s),
        cmocka_unit_test(size_goes_by_the_creator),
        cmocka_unit_test(footer_is_verified),
        cmocka_unit_test(entries_stand_between_bitmaps),
        cmocka_unit_test(locator_comes_back),
        cmocka_unit_test(windows_paths_are_understood),
        cmocka_unit_test(urls_are_understood),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
