// SPDX-License-Identifier: Apache-2.0
#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/sysmacros.h>

#include <cmocka.h>

#include "base/cleanup.h"
#include "base/host/mount_type.h"
#include "base/text.h"

static void open_text(struct mount_table *table, const char *text)
{
    CLEANUP_CLOSE int file = memfd_create("table", MFD_CLOEXEC);
    TEXT(path, 32);
    text_add(&path, "/proc/self/fd/%d", file);
    assert_int_equal(write(file, text, strlen(text)), strlen(text));
    assert_true(mount_table_open(table, path.bytes));
}

static void mountinfo_gives_names_as_they_are(void **state)
{
    MOUNT_TABLE(table);
    (void)state;
    open_text(&table,
              "31 1 0:52 / /b\xc3\xbcro\\040-\\040a ro shared:4 - fuse.lunfs /dev/my\\040lun rw\n"
              "32 1 0:52 /part /bind rw - fuse.lunfs /dev/lun rw,errors=remount-ro\n");
    const struct mount_entry *entry = mount_table_next(&table);
    assert_int_equal(entry->id, 31);
    assert_int_equal(entry->device, makedev(0, 52));
    assert_string_equal(entry->place, "/b\xc3\xbcro - a");
    assert_string_equal(entry->source, "/dev/my lun");
    assert_true(mount_entry_is_lunfs(entry) && entry->is_whole);
    assert_true(mount_has_option(entry->options, "ro"));
    entry = mount_table_next(&table);
    assert_false(entry->is_whole);
    assert_false(mount_has_option(entry->options, "ro"));
    assert_null(mount_table_next(&table));
}

static void the_root_device_is_not_searched_for(void **state)
{
    MOUNT_TABLE(table);
    (void)state;
    open_text(&table, "20 1 0:30 / / rw - btrfs /dev/root rw,ssd\n");
    const struct mount_entry *entry = mount_table_next(&table);
    assert_string_equal(entry->source, "rootfs");
    assert_true(mount_has_option(entry->options, "ssd"));
}

static void fstab_may_lack_fields(void **state)
{
    MOUNT_TABLE(table);
    (void)state;
    open_text(&table, "# a comment\nbroken\nLABEL=a\\040b /vm lunfs\n");
    const struct mount_entry *entry = mount_table_next(&table);
    assert_string_equal(entry->source, "LABEL=a b");
    assert_string_equal(entry->options, "");
    assert_false(mount_has_option(entry->options, "noauto"));
    assert_null(mount_table_next(&table));
    open_text(&table, "");
    assert_null(mount_table_next(&table));
}

static void a_table_that_cannot_be_read_is_an_error(void **state)
{
    MOUNT_TABLE(table);
    (void)state;
    assert_false(mount_table_open(&table, "/"));
    assert_int_equal(errno, EISDIR);
    assert_null(mount_table_next(&table));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(mountinfo_gives_names_as_they_are),
        cmocka_unit_test(the_root_device_is_not_searched_for),
        cmocka_unit_test(fstab_may_lack_fields),
        cmocka_unit_test(a_table_that_cannot_be_read_is_an_error),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
