// SPDX-License-Identifier: Apache-2.0
// What is decided about an image before it is used: its partition table.
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include <cmocka.h>

#include "vhd/format/partitions.h"

#define EFI_SYSTEM "\x28\x73\x2a\xc1\x1f\xf8\xd2\x11\xba\x4b\x00\xa0\xc9\x3e\xc9\x3b"
#define BIOS_BOOT  "Hah!IdontNeedEFI"

enum { DISK_BYTES = 64 << 10 };

static void put(uint8_t *to, const char *bytes, size_t length)
{
    memcpy(to, bytes, length);
}

static void put_number(uint8_t *to, uint32_t value)
{
    for (unsigned i = 0; i < 4; i++)
        to[i] = (uint8_t)(value >> 8 * i);
}

// --- partition tables ----------------------------------------------------------------------------

static void a_gpt_is_read_in_its_own_sectors(void **state)
{
    (void)state;
    for (uint32_t sector = 512; sector <= 4096; sector *= 8) {
        uint8_t disk[DISK_BYTES] = {0}, *entries = disk + 5 * sector;
        put(entries + 3 * 256, EFI_SYSTEM, 16);
        put_number(entries + 3 * 256 + 40, 99);
        assert_false(vhd_partitions_decode(disk, sizeof(disk)).needs_uefi);
        put(disk + sector, "EFI PART", 8);
        put_number(disk + sector + 72, 5);
        put_number(disk + sector + 80, 4);
        put_number(disk + sector + 84, 256);
        struct vhd_partitions found = vhd_partitions_decode(disk, sizeof(disk));
        assert_true(found.needs_uefi);
        assert_int_equal(found.sector_bytes, sector);
        assert_int_equal(found.end_bytes, 100 * sector);
        assert_false(vhd_partitions_decode(disk, 5 * sector + 3 * 256).needs_uefi);
        assert_false(vhd_partitions_decode(disk, sector + 88).needs_uefi);
        put(entries + 4 * 256, BIOS_BOOT, 16); // behind the last entry
        assert_true(vhd_partitions_decode(disk, sizeof(disk)).needs_uefi);
        put(entries, BIOS_BOOT, 16);
        assert_false(vhd_partitions_decode(disk, sizeof(disk)).needs_uefi);
        memset(disk + sector + 72, 0xff, 16);
        assert_int_equal(vhd_partitions_decode(disk, sizeof(disk)).end_bytes, 0);
    }
}

static void an_mbr_needs_uefi_without_boot_code(void **state)
{
    uint8_t disk[512] = {[450] = 0xef, [510] = 0x55, [511] = 0xaa};
    (void)state;
    put_number(disk + 454, 2048);
    put_number(disk + 458, 1000);
    assert_true(vhd_partitions_decode(disk, sizeof(disk)).needs_uefi);
    assert_int_equal(vhd_partitions_decode(disk, sizeof(disk)).end_bytes, 3048 * 512);
    disk[0] = 0xeb;
    assert_false(vhd_partitions_decode(disk, sizeof(disk)).needs_uefi);
    disk[462] = 'D'; // a message in a file system's boot sector
    assert_int_equal(vhd_partitions_decode(disk, sizeof(disk)).end_bytes, 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_gpt_is_read_in_its_own_sectors),
        cmocka_unit_test(an_mbr_needs_uefi_without_boot_code),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
