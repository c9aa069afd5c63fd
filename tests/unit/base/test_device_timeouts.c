// SPDX-License-Identifier: Apache-2.0
// How long I/O may be on its way: canned tables of multipath, and trees that look like /sys.
#include <limits.h>
#include <linux/magic.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/sysmacros.h>

#include <cmocka.h>

#include "base/block/device_multipath.h"
#include "base/block/device_timeouts.h"

// As `dmsetup table` prints them behind "0 <sectors> multipath".
static void test_tables(void **state)
{
    static const struct {
        const char *table;
        bool queues;
    } rows[] = {
        {"0 0 1 1 service-time 0 2 2 8:16 1 1 8:32 1 1 ", false},
        {"0 1 alua 1 1 round-robin 0 1 1 8:16 1000 ", false},
        {"1 queue_if_no_path 1 alua 2 1 service-time 0 1 2 8:16 1 1 service-time 0 1 2 8:32 1 1 ",
         true},
        {"2 queue_if_no_path retain_attached_hw_handler 0 1 1 service-time 0 1 2 8:16 1 1 ", true},
        {"3 pg_init_retries 50 queue_if_no_path 0 1 1 service-time 0 1 2 8:16 1 1 ", true},
        {"1 retain_attached_hw_handler 0 1 1 queue_if_no_path 0 1 2 8:16 1 1 ", false},
        {"2 queue_mode bio 0 1 1 service-time 0 1 2 8:16 1 1 ", false},
        {"1 queue_if_no_path_else 0 0 ", false},
        {"", true},
        {"nonsense", true},
        {"2 alone", true},
        {"99999999999 x", true},
    };
    (void)state;
    for (size_t i = 0; i < sizeof(rows) / sizeof(rows[0]); i++) {
        if (device_multipath_table_queues(rows[i].table) != rows[i].queues)
            fail_msg("wrong about: %s", rows[i].table);
    }
}

static char sys[] = "/tmp/lunfs-unit-XXXXXX";

// A file of the tree with its folders.
static void put(const char *path, const char *line)
{
    char command[PATH_MAX];
    snprintf(command, sizeof(command), "mkdir -p \"$(dirname %s/%s)\" && echo '%s' > %s/%s", sys,
             path, line, sys, path);
    assert_int_equal(system(command), 0);
}

static void link_to(const char *path, const char *target)
{
    char command[PATH_MAX];
    snprintf(command, sizeof(command), "mkdir -p \"$(dirname %s/%s)\" && ln -s %s/%s %s/%s", sys,
             path, sys, target, sys, path);
    assert_int_equal(system(command), 0);
}

// An iSCSI disk under multipath, as the kernel shows them.
static int setup(void **state)
{
    (void)state;
    strcpy(sys + sizeof(sys) - 7, "XXXXXX");
    assert_non_null(mkdtemp(sys));
    put("devices/host2/session1/target2:0:0/2:0:0:1/timeout", "30");
    put("devices/host2/session1/target2:0:0/2:0:0:1/block/sda/dev", "8:0");
    link_to("devices/host2/session1/target2:0:0/2:0:0:1/block/sda/device",
            "devices/host2/session1/target2:0:0/2:0:0:1");
    link_to("class/block/sda", "devices/host2/session1/target2:0:0/2:0:0:1/block/sda");
    put("class/iscsi_session/session1/recovery_tmo", "120");
    put("devices/virtual/block/dm-0/dev", "253:0");
    put("devices/virtual/block/dm-0/dm/uuid", "mpath-3600");
    link_to("devices/virtual/block/dm-0/slaves/sda",
            "devices/host2/session1/target2:0:0/2:0:0:1/block/sda");
    link_to("class/block/dm-0", "devices/virtual/block/dm-0");
    link_to("dev/block/253:0", "devices/virtual/block/dm-0");
    return 0;
}

static int teardown(void **state)
{
    char command[64];
    (void)state;
    snprintf(command, sizeof(command), "rm -rf %s", sys);
    return system(command);
}

static bool queues_never(dev_t device)
{
    assert_true(device == makedev(253, 0));
    return false;
}

static bool queues_always(dev_t device)
{
    (void)device;
    return true;
}

static struct device_timeouts read_dm(device_queues *queues)
{
    struct device_timeouts timeouts;
    TEXT(layers, 300);
    device_timeouts_read_in(sys, makedev(253, 0), queues, &timeouts, &layers);
    return timeouts;
}

// Six tries, each with a timer that iSCSI restarts once, error handling, and session recovery.
enum { PATH_MS = 6 * (2 * 30 + 75 + 120) * 1000 };

static void test_multipath_that_fails_is_bounded(void **state)
{
    (void)state;
    struct device_timeouts timeouts = read_dm(queues_never);
    assert_true(timeouts.is_bounded);
    assert_int_equal(timeouts.io_max_ms, PATH_MS);
    assert_int_equal(timeouts.command_ms, 30000);
    assert_int_equal(timeouts.try_ms, 150000);
    assert_true(timeouts.is_multipath);
}

static void test_multipath_that_queues_is_not(void **state)
{
    (void)state;
    assert_false(read_dm(queues_always).is_bounded);
}

static void test_queueing_with_an_end_is_bounded(void **state)
{
    (void)state;
    put("module/dm_multipath/parameters/queue_if_no_path_timeout_secs", "60");
    struct device_timeouts timeouts = read_dm(queues_always);
    assert_true(timeouts.is_bounded);
    assert_int_equal(timeouts.io_max_ms, PATH_MS + 60000);
}

static void test_recovery_switched_off_is_not_bounded(void **state)
{
    (void)state;
    put("class/iscsi_session/session1/recovery_tmo", "off");
    assert_false(read_dm(queues_never).is_bounded);
}

static void test_paths_add_up(void **state)
{
    (void)state;
    link_to("class/block/sdb", "devices/host2/session1/target2:0:0/2:0:0:1/block/sda");
    link_to("devices/virtual/block/dm-0/slaves/sdb", "class/block/sdb");
    assert_int_equal(read_dm(queues_never).io_max_ms, 2 * PATH_MS);
    put("devices/virtual/block/dm-0/dm/uuid", "LVM-1");
    assert_int_equal(read_dm(queues_never).io_max_ms, PATH_MS);
}

static void test_retries_and_write_same_count(void **state)
{
    (void)state;
    put("class/block/sda/device/scsi_disk/2:0:0:1/max_retries", "0");
    assert_int_equal(read_dm(queues_never).io_max_ms, PATH_MS / 6);
    put("class/block/sda/queue/write_zeroes_max_bytes", "33550336");
    assert_int_equal(read_dm(queues_never).io_max_ms, (2 * 120 + 75 + 120) * 1000);
    put("class/block/sda/device/scsi_disk/2:0:0:1/max_retries", "-1");
    assert_false(read_dm(queues_never).is_bounded);
}

static struct device_timeouts read_other(void)
{
    struct device_timeouts timeouts;
    TEXT(layers, 300);
    device_timeouts_read_in(sys, makedev(259, 1), queues_never, &timeouts, &layers);
    return timeouts;
}

static void test_unknown_device_is_not_bounded(void **state)
{
    (void)state;
    put("devices/virtio1/block/vda/dev", "259:1");
    link_to("devices/virtio1/block/vda/device", "devices/virtio1");
    link_to("dev/block/259:1", "devices/virtio1/block/vda");
    assert_false(read_other().is_bounded);
}

static void test_native_nvme_multipath(void **state)
{
    (void)state;
    put("devices/nvme-subsystem/nvme-subsys0/nvme0n1/dev", "259:1");
    link_to("dev/block/259:1", "devices/nvme-subsystem/nvme-subsys0/nvme0n1");
    link_to("dev/block/259:1/device", "devices/nvme-subsystem/nvme-subsys0");
    assert_false(read_other().is_bounded); // no controller
    put("dev/block/259:1/device/nvme0/transport", "tcp");
    put("dev/block/259:1/device/nvme0/ctrl_loss_tmo", "600");
    put("dev/block/259:1/device/nvme1/transport", "tcp");
    put("dev/block/259:1/device/nvme1/ctrl_loss_tmo", "off");
    assert_false(read_other().is_bounded);
    put("dev/block/259:1/device/nvme1/fast_io_fail_tmo", "5");
    assert_true(read_other().is_bounded);
    assert_int_equal(read_other().io_max_ms, 6 * (30 + 600 + 30 + 5) * 1000);
}

// No such device: nothing can be read, and that counts as queueing.
static void test_file_on_nfs_is_not_bounded(void **state)
{
    struct device_timeouts timeouts;
    TEXT(layers, 128);
    (void)state;
    device_timeouts_of_file(NFS_SUPER_MAGIC, &timeouts, &layers);
    assert_false(timeouts.is_bounded);
    device_timeouts_of_file(EXT4_SUPER_MAGIC, &timeouts, &layers);
    assert_true(timeouts.is_bounded);
}

static void test_unreadable_queues(void **state)
{
    (void)state;
    assert_true(device_multipath_queues(makedev(253, 1048575)));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_tables),
        cmocka_unit_test_setup_teardown(test_multipath_that_fails_is_bounded, setup, teardown),
        cmocka_unit_test_setup_teardown(test_multipath_that_queues_is_not, setup, teardown),
        cmocka_unit_test_setup_teardown(test_queueing_with_an_end_is_bounded, setup, teardown),
        cmocka_unit_test_setup_teardown(test_recovery_switched_off_is_not_bounded, setup, teardown),
        cmocka_unit_test_setup_teardown(test_paths_add_up, setup, teardown),
        cmocka_unit_test_setup_teardown(test_retries_and_write_same_count, setup, teardown),
        cmocka_unit_test_setup_teardown(test_unknown_device_is_not_bounded, setup, teardown),
        cmocka_unit_test_setup_teardown(test_native_nvme_multipath, setup, teardown),
        cmocka_unit_test(test_file_on_nfs_is_not_bounded),
        cmocka_unit_test(test_unreadable_queues),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
