// SPDX-License-Identifier: Apache-2.0
// The layers of a storage stack and their time limits: canned tables of device-mapper, and trees
// that look like /sys.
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

#include "base/block/device_mapper.h"
#include "base/block/device_stack.h"
#include "base/text.h"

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
static struct device_mapper_types map_types[8]; // by minor number
static struct {
    dev_t device;
    uint32_t file_system;
} backing;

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
    memset(map_types, 0, sizeof(map_types));
    memset(&backing, 0, sizeof(backing));
    put("devices/host2/session1/target2:0:0/2:0:0:1/timeout", "30");
    put("devices/host2/session1/target2:0:0/2:0:0:1/block/sda/dev", "8:0");
    link_to("devices/host2/session1/target2:0:0/2:0:0:1/block/sda/device",
            "devices/host2/session1/target2:0:0/2:0:0:1");
    link_to("class/block/sda", "devices/host2/session1/target2:0:0/2:0:0:1/block/sda");
    link_to("dev/block/8:0", "class/block/sda");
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

static void read_types(dev_t device, struct device_mapper_types *types)
{
    *types = map_types[minor(device)];
}

static dev_t examine_file(const char *path, uint32_t *file_system)
{
    assert_string_equal(path, "/backing");
    *file_system = backing.file_system;
    return backing.device;
}

static struct device_stack read_with(dev_t device, bool (*queues)(dev_t))
{
    return device_stack_read_in(&(struct stack_source){sys, read_types, queues, examine_file},
                                device, 0);
}

static struct device_timeouts read_dm(bool (*queues)(dev_t))
{
    return read_with(makedev(253, 0), queues).timeouts;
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
    map_types[0] = (struct device_mapper_types){1, {"linear"}};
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
    return read_with(makedev(259, 1), queues_never).timeouts;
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

static void test_file_on_nfs_is_not_bounded(void **state)
{
    const struct stack_source source = {.sys = "/nonexistent"};
    (void)state;
    assert_false(device_stack_read_in(&source, 0, NFS_SUPER_MAGIC).timeouts.is_bounded);
    struct device_stack local = device_stack_read_in(&source, 0, EXT4_SUPER_MAGIC);
    assert_true(local.timeouts.is_bounded);
    assert_int_equal(local.sharing, STACK_SHARED);
    assert_int_equal(local.lun, 0);
}

// --- layers --------------------------------------------------------------------------------------

static void put_in(const char *device, const char *attribute, const char *line)
{
    char path[256];
    snprintf(path, sizeof(path), "devices/virtual/block/%s/%s", device, attribute);
    put(path, line);
}

// The device 253:`number`, on top of `below` unless that is NULL.
static void add_device(const char *name, unsigned number, const char *below)
{
    char own[128], path[256], target[128];
    snprintf(own, sizeof(own), "devices/virtual/block/%s", name);
    snprintf(path, sizeof(path), "253:%u", number);
    put_in(name, "dev", path);
    snprintf(path, sizeof(path), "dev/block/253:%u", number);
    link_to(path, own);
    snprintf(path, sizeof(path), "class/block/%s", name);
    link_to(path, own);
    if (below == NULL)
        return;
    snprintf(path, sizeof(path), "%s/slaves/%s", own, below);
    snprintf(target, sizeof(target), "class/block/%s", below);
    link_to(path, target);
}

static void set_map(unsigned number, const char *uuid, const char *target)
{
    char name[16];
    snprintf(name, sizeof(name), "dm-%u", number);
    put_in(name, "dm/uuid", uuid);
    map_types[number].count = target != NULL;
    text_copy(map_types[number].names[0], DEVICE_MAPPER_TYPE_BYTES, target != NULL ? target : "");
}

static struct device_stack read_device(unsigned number)
{
    return read_with(makedev(253, number), queues_never);
}

static void test_maps_are_told_apart(void **state)
{
    static const struct {
        const char *uuid, *target; // NULL: the table cannot be read
        enum stack_sharing sharing;
        const char *layer;
        bool has_keys;
    } rows[] = {
        {"LVM-aB", "linear", STACK_SHARED, "dm-linear", false},
        {"LVM-aB", "striped", STACK_SHARED, "dm-stripe", false},
        {"part1-mpath-3600", NULL, STACK_SHARED, "partition", false},
        {"CRYPT-LUKS2-0a-top", NULL, STACK_SHARED, "dm-crypt", true},
        {"CRYPT-LUKS1-0a-top", NULL, STACK_SHARED, "dm-crypt", true},
        {"CRYPT-PLAIN-top", NULL, STACK_SHARED, "dm-crypt", true},
        {"", "crypt", STACK_SHARED, "dm-crypt", true},
        {"CRYPT-INTEGRITY-top", NULL, STACK_UNSHARED, "dm-integrity", false},
        {"CRYPT-SUBDEV-0a-top_dif", NULL, STACK_UNSHARED, "LUKS integrity or re-encryption", false},
        {"LVM-aB-tpool", NULL, STACK_UNSHARED, "LVM thin pool", false},
        {"LVM-aB-cvol", "linear", STACK_UNSHARED, "LVM cache", false},
        {"LVM-aB-cow", "linear", STACK_UNSHARED, "LVM snapshot", false},
        {"LVM-aB-vpool", NULL, STACK_UNSHARED, "LVM VDO pool", false},
        {"LVM-aB", "thin", STACK_UNSHARED, "dm-thin", false},
        {"LVM-aB", "snapshot", STACK_UNSHARED, "dm-snapshot", false},
        {"LVM-aB", "snapshot-origin", STACK_UNSHARED, "dm-snapshot", false},
        {"LVM-aB", "raid", STACK_UNSHARED, "dm-raid", false},
        {"LVM-aB", "mirror", STACK_UNSHARED, "dm-mirror", false},
        {"LVM-aB", "cache", STACK_UNSHARED, "dm-cache", false},
        {"LVM-aB", "writecache", STACK_UNSHARED, "dm-writecache", false},
        {"", "integrity", STACK_UNSHARED, "dm-integrity", false},
        {"", "delay", STACK_UNKNOWN, "dm-delay", false},
        {"partial-1", "flakey", STACK_UNKNOWN, "dm-flakey", false},
        {"LVM-aB", NULL, STACK_UNKNOWN, "unreadable device-mapper table", false},
    };
    (void)state;
    add_device("dm-1", 1, "dm-0");
    put_in("dm-1", "dm/name", "top");
    for (size_t i = 0; i < sizeof(rows) / sizeof(rows[0]); i++) {
        char layer[96], layers[256];
        set_map(1, rows[i].uuid, rows[i].target);
        struct device_stack stack = read_device(1);
        snprintf(layer, sizeof(layer), "%s top", rows[i].layer);
        snprintf(layers, sizeof(layers), "%s on multipath dm-0 on disk sda", layer);
        assert_string_equal(stack.layers, layers);
        assert_string_equal(stack.culprit, rows[i].sharing == STACK_SHARED ? "" : layer);
        assert_int_equal(stack.sharing, rows[i].sharing);
        assert_int_equal(stack.lun, rows[i].has_keys ? makedev(253, 0) : 0);
        assert_int_equal(stack.timeouts.is_bounded, rows[i].sharing != STACK_UNKNOWN);
        assert_int_equal(stack.timeouts.io_max_ms, PATH_MS);
    }
}

static void test_worst_layer_counts_at_any_depth(void **state)
{
    TEXT(why, 512);
    (void)state;
    add_device("dm-1", 1, "dm-0");
    add_device("dm-2", 2, "dm-1");
    set_map(2, "CRYPT-LUKS2-0a-top", "crypt");
    set_map(1, "LVM-aB", "linear");
    struct device_stack stack = read_device(2);
    assert_false(device_stack_is_unshared(&stack, &why));
    assert_int_equal(stack.lun, 0); // other logical volumes share the LUN
    map_types[1] = (struct device_mapper_types){3, {"linear", "mirror", "delay"}};
    stack = read_device(2);
    assert_true(device_stack_is_unshared(&stack, &why));
    assert_non_null(strstr(why.bytes, "dm-mirror dm-1 keeps state on one host"));
    map_types[1] = (struct device_mapper_types){2, {"crypt", "linear"}};
    assert_int_equal(read_device(1).lun, 0);
}

// The timeouts of the local disk say nothing about the other copy.
static void test_drbd_is_not_its_disk(void **state)
{
    (void)state;
    add_device("drbd1", 1, "sda");
    struct device_stack stack = read_device(1);
    assert_int_equal(stack.sharing, STACK_UNSHARED);
    assert_string_equal(stack.culprit, "DRBD drbd1");
    assert_false(stack.timeouts.is_bounded);
    assert_int_equal(stack.lun, 0);
    add_device("drbd2", 2, NULL); // diskless
    assert_int_equal(read_device(2).sharing, STACK_UNSHARED);
}

static void test_md_and_bcache(void **state)
{
    (void)state;
    add_device("md127", 1, "dm-0");
    put_in("md127", "md/level", "raid0");
    assert_int_equal(read_device(1).sharing, STACK_SHARED);
    assert_int_equal(read_device(1).lun, 0);
    put_in("md127", "md/level", "raid1");
    put_in("md127", "md/bitmap/metadata", "internal");
    assert_int_equal(read_device(1).sharing, STACK_UNSHARED);
    put_in("md127", "md/bitmap/metadata", "clustered");
    assert_int_equal(read_device(1).sharing, STACK_UNKNOWN);
    add_device("bcache0", 2, "dm-0");
    assert_int_equal(read_device(2).sharing, STACK_UNSHARED);
}

static void test_unknown_layer_proves_nothing(void **state)
{
    (void)state;
    add_device("novel0", 1, "sda");
    add_device("nbd0", 2, NULL);
    for (unsigned number = 1; number <= 3; number++) { // sysfs lacks the last
        struct device_stack stack = read_device(number);
        assert_int_equal(stack.sharing, STACK_UNKNOWN);
        assert_false(stack.timeouts.is_bounded);
        assert_true(number == 2 || stack.lun == 0);
    }
}

static void test_partition_takes_no_keys(void **state)
{
    (void)state;
    put("class/block/sda/queue/discard_max_bytes", "4194304");
    put("class/block/sda/sda1/partition", "1");
    link_to("dev/block/8:1", "class/block/sda/sda1");
    struct device_stack stack = read_with(makedev(8, 1), queues_never);
    assert_string_equal(stack.layers, "partition sda1 on disk sda");
    assert_true(stack.sharing == STACK_SHARED && stack.lun == 0 && stack.passes_discards);
    assert_int_equal(stack.timeouts.io_max_ms, PATH_MS);
    assert_int_equal(read_with(makedev(8, 0), queues_never).lun, makedev(8, 0));
}

static void test_loop_device_is_what_backs_it(void **state)
{
    (void)state;
    add_device("loop1", 1, NULL);
    put_in("loop1", "loop/backing_file", "/backing");
    put_in("loop1", "loop/dio", "0");
    assert_int_equal(read_device(1).sharing, STACK_SHARED);
    assert_true(read_device(1).timeouts.is_bounded);
    assert_int_equal(read_device(1).timeouts.io_max_ms, 1000);
    backing.file_system = NFS_SUPER_MAGIC;
    assert_int_equal(read_device(1).sharing, STACK_UNSHARED);
    put_in("loop1", "loop/dio", "1");
    assert_int_equal(read_device(1).sharing, STACK_SHARED);
    assert_false(read_device(1).timeouts.is_bounded);
    backing.device = makedev(253, 0);
    assert_int_equal(read_device(1).timeouts.io_max_ms, PATH_MS);
    add_device("drbd2", 2, "sda");
    backing.device = makedev(253, 2);
    assert_int_equal(read_device(1).sharing, STACK_UNSHARED);
}

static void test_flushes_and_discards(void **state)
{
    (void)state;
    put("class/block/sda/queue/discard_max_bytes", "4194304");
    put("class/block/sda/queue/write_cache", "write through");
    put_in("dm-0", "queue/write_cache", "write through");
    assert_int_equal(read_device(0).flushes, STACK_FLUSHES_NEEDLESS);
    assert_false(read_device(0).passes_discards);
    put("class/block/sda/queue/write_cache", "write back");
    assert_int_equal(read_device(0).flushes, STACK_FLUSHES_DROPPED);
    put_in("dm-0", "queue/write_cache", "write back");
    assert_int_equal(read_device(0).flushes, STACK_FLUSHES_PASS);
}

// No such device: nothing can be read, and that counts as queueing.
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
        cmocka_unit_test_setup_teardown(test_maps_are_told_apart, setup, teardown),
        cmocka_unit_test_setup_teardown(test_worst_layer_counts_at_any_depth, setup, teardown),
        cmocka_unit_test_setup_teardown(test_drbd_is_not_its_disk, setup, teardown),
        cmocka_unit_test_setup_teardown(test_md_and_bcache, setup, teardown),
        cmocka_unit_test_setup_teardown(test_unknown_layer_proves_nothing, setup, teardown),
        cmocka_unit_test_setup_teardown(test_partition_takes_no_keys, setup, teardown),
        cmocka_unit_test_setup_teardown(test_loop_device_is_what_backs_it, setup, teardown),
        cmocka_unit_test_setup_teardown(test_flushes_and_discards, setup, teardown),
        cmocka_unit_test(test_unreadable_queues),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
