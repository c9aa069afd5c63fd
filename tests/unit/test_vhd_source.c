// SPDX-License-Identifier: Apache-2.0
// What is decided about an image before it is used: its partition table, and its owner's rights.
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include <cmocka.h>
#include <linux/posix_acl.h>

#include "vhd/owners.h"
#include "vhd/partitions.h"

#define EFI_SYSTEM "\x28\x73\x2a\xc1\x1f\xf8\xd2\x11\xba\x4b\x00\xa0\xc9\x3e\xc9\x3b"
#define BIOS_BOOT  "Hah!IdontNeedEFI"

enum { DISK_BYTES = 64 << 10, ALICE = 1001, BOB = 1002 };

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

// --- owners --------------------------------------------------------------------------------------

static void add_acl_entry(struct vhd_permissions *file, unsigned tag, unsigned rights, uint32_t id)
{
    if (file->acl_bytes == 0)
        file->acl_bytes = 4;
    put_number(file->acl + file->acl_bytes, tag | rights << 16);
    put_number(file->acl + file->acl_bytes + 4, id);
    file->acl_bytes += 8;
}

static void only_certain_rights_count(void **state)
{
    struct vhd_owners owners = {0};
    struct vhd_permissions file = {.uid = BOB, .mode = 0660};
    (void)state;
    vhd_owners_add(&owners, 0);
    vhd_owners_add(&owners, BOB);
    assert_true(vhd_owners_may_open(&owners, &file, true));
    vhd_owners_add(&owners, ALICE);
    assert_false(vhd_owners_may_open(&owners, &file, false));
    file.mode = 0604; // she may be in the group
    assert_false(vhd_owners_may_open(&owners, &file, false));
    file.mode = 0664;
    assert_true(vhd_owners_may_open(&owners, &file, false));
    assert_false(vhd_owners_may_open(&owners, &file, true));
    file.acl_bytes = -1;
    assert_false(vhd_owners_may_open(&owners, &file, false));
}

static void the_group_of_the_image_counts(void **state)
{
    struct vhd_owners member = {0}, of_root = {0};
    struct vhd_permissions template = {.gid = 50, .mode = 0640}, secret = {.mode = 0640};
    (void)state;
    vhd_owners_add_image(&member, ALICE, 50);
    vhd_owners_add_image(&of_root, ALICE, 0);
    assert_true(vhd_owners_may_open(&member, &template, false));
    assert_false(vhd_owners_may_open(&member, &template, true));
    assert_false(vhd_owners_may_open(&member, &secret, false));
    assert_false(vhd_owners_may_open(&of_root, &secret, false));
    add_acl_entry(&template, ACL_GROUP_OBJ, 0, 0);
    assert_false(vhd_owners_may_open(&member, &template, false));
}

static void an_acl_grants_and_denies(void **state)
{
    struct vhd_owners owners = {0};
    struct vhd_permissions granted = {.mode = 0640}, denied = {.mode = 0644}, group = denied;
    (void)state;
    vhd_owners_add(&owners, ALICE);
    add_acl_entry(&granted, ACL_USER, ACL_READ | ACL_WRITE, ALICE);
    assert_true(vhd_owners_may_open(&owners, &granted, false));
    assert_false(vhd_owners_may_open(&owners, &granted, true)); // the mask
    add_acl_entry(&denied, ACL_USER, 0, ALICE);
    assert_false(vhd_owners_may_open(&owners, &denied, false));
    add_acl_entry(&group, ACL_GROUP, 0, 50);
    assert_false(vhd_owners_may_open(&owners, &group, false));
}

static void a_closed_directory_hides_the_files_of_others(void **state)
{
    struct vhd_owners owners = {0}, many = {0};
    const struct vhd_permissions directory = {.mode = 0744}, public = {.mode = 0644},
                                 own = {.uid = ALICE, .mode = 0600};
    (void)state;
    vhd_owners_add(&owners, ALICE);
    vhd_owners_enter(&owners, &directory);
    assert_false(vhd_owners_may_open(&owners, &public, false));
    assert_true(vhd_owners_may_open(&owners, &own, true));
    for (uid_t uid = 1; uid <= 2 * VHD_OWNERS_MAX; uid++) {
        vhd_owners_add(&many, uid);
        assert_int_equal(vhd_owners_may_open(&many, &public, false), uid <= VHD_OWNERS_MAX);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_gpt_is_read_in_its_own_sectors),
        cmocka_unit_test(an_mbr_needs_uefi_without_boot_code),
        cmocka_unit_test(only_certain_rights_count),
        cmocka_unit_test(the_group_of_the_image_counts),
        cmocka_unit_test(an_acl_grants_and_denies),
        cmocka_unit_test(a_closed_directory_hides_the_files_of_others),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
