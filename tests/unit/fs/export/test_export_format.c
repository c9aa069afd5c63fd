// SPDX-License-Identifier: Apache-2.0
// What an exported file is taken for, and the sectors that its guest sees.
#include <linux/virtio_blk.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include <cmocka.h>

#include "base/virtio/virtio_block.h"
#include "fs/export/export_format.h"

static void names_tell_the_format(void **state)
{
    static const struct {
        const char *text, *file;
        enum export_format format;
    } rows[] = {
        {"auto", "/vm/disk.vhd", EXPORT_VHD},
        {"auto", "/vm/disk.VHDX", EXPORT_VHDX},
        {"auto", "/vm/disk_1A2B.avhdx", EXPORT_VHDX},
        {"auto", "disk.avhd", EXPORT_VHD},
        {"auto", "/vm/disk.img", EXPORT_RAW},
        {"auto", "/vm/vhdx", EXPORT_RAW},
        {"auto", "/old.vhdx/disk", EXPORT_RAW},
        {"auto", "/vm/disk.vhdx.bak", EXPORT_RAW},
        {"auto", "", EXPORT_RAW},
        {"raw", "/vm/disk.vhdx", EXPORT_RAW},
        {"vhd", "/vm/disk", EXPORT_VHD},
        {"vhdx", "/vm/disk.vhd", EXPORT_VHDX},
    };
    (void)state;
    for (size_t i = 0; i < sizeof(rows) / sizeof(rows[0]); i++) {
        enum export_format format = EXPORT_RAW;
        assert_true(export_format_parse(rows[i].text, rows[i].file, &format));
        assert_int_equal(format, rows[i].format);
    }
}

static void other_formats_are_none(void **state)
{
    enum export_format format;
    (void)state;
    assert_false(export_format_parse("qcow2", "/vm/disk.vhd", &format));
    assert_false(export_format_parse("", "/vm/disk.vhd", &format));
    for (enum export_format known = EXPORT_RAW; known <= EXPORT_VHDX; known++) {
        assert_true(export_format_parse(export_format_name(known), "", &format));
        assert_int_equal(format, known);
    }
}

static void guest_sees_the_sectors_of_the_image(void **state)
{
    static const struct {
        uint32_t sector_bytes, seen;
        uint8_t exponent; // physical blocks have 4096 bytes
    } rows[] = {{0, 512, 3}, {512, 512, 3}, {4096, 4096, 0}};
    (void)state;
    for (size_t i = 0; i < sizeof(rows) / sizeof(rows[0]); i++) {
        struct virtio_block_disk disk = {.size_bytes = 1 << 20,
                                         .sector_bytes = rows[i].sector_bytes};
        struct virtio_blk_config config = {0};
        uint8_t bytes[VIRTIO_BLOCK_CONFIG_BYTES];
        virtio_block_config(&disk, bytes);
        memcpy(&config, bytes, sizeof(bytes));
        assert_int_equal(config.capacity, (1 << 20) / 512);
        assert_int_equal(config.blk_size, rows[i].seen);
        assert_int_equal(config.physical_block_exp, rows[i].exponent);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(names_tell_the_format),
        cmocka_unit_test(other_formats_are_none),
        cmocka_unit_test(guest_sees_the_sectors_of_the_image),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
