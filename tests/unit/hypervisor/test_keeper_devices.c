// SPDX-License-Identifier: Apache-2.0
// Disks that come to a running machine and go, as its keeper sees it: what stands on the volume at
// each step, and after each way in which it can go wrong. The engine is this test, and
// `lunfs` a script that says what it is asked for.
#include <errno.h>
#include <event2/event.h>
#include <json-c/json.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include <cmocka.h>

#include "base/text.h"
#include "fs/protocol/mount_health.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/keeper/keeper_devices.h"
#include "hypervisor/keeper/keeper_state.h"

enum { FIRST = MACHINE_DISK_SLOT, SECOND };

struct world {
    char directory[60];
    struct vm vm;
    struct keeper keeper;
    struct engine engine;
    struct message order; // that has not been looked at; zeroed: none
};

static bool take_order(const struct life *life, const struct message *order, const int *files,
                       unsigned file_count)
{
    struct world *world = life->own;
    (void)files, (void)file_count;
    assert_int_equal(world->order.what, 0);
    world->order = *order;
    return true;
}

// --- the volume ----------------------------------------------------------------------------------

static void write_file(const struct world *world, const char *name, const char *text, mode_t mode)
{
    TEXT(path, 100);
    text_add(&path, "%s/%s", world->directory, name);
    FILE *file = fopen(path.bytes, "we");
    assert_non_null(file);
    assert_true(fputs(text, file) >= 0);
    assert_int_equal(fclose(file), 0);
    assert_int_equal(chmod(path.bytes, mode), 0);
}

static bool is_there(const struct world *world, const char *name)
{
    TEXT(path, 100);
    text_add(&path, "%s/%s", world->directory, name);
    return access(path.bytes, F_OK) == 0;
}

// How many disks vm.json has.
static unsigned count_disks(const struct world *world)
{
    static struct vm found;
    TEXT(why, 300);
    assert_true(vm_load(&found, world->directory, &why));
    unsigned count = found.disk_count;
    vm_unload(&found);
    return count;
}

// --- the world -----------------------------------------------------------------------------------

// It refuses one name, and keeps a file for each export.
static const char lunfs[] = "#!/bin/sh\n"
                            "case $3 in *refused*) echo 'lunfs: n2 has it' >&2; exit 1 ;; esac\n"
                            "cd \"$(dirname \"$0\")\" || exit\n"
                            "case $2 in\n"
                            "create) : > \"exported-$(basename \"$3\")\" ;;\n"
                            "delete) rm \"exported-$(basename \"$3\")\" ;;\n"
                            "esac\n";

static int set_up(void **state)
{
    struct world *world = calloc(1, sizeof(*world));
    struct keeper *keeper = &world->keeper;
    TEXT(why, 300);
    TEXT(path, 200);
    strcpy(world->directory, "/tmp/keeper.XXXXXX");
    assert_non_null(mkdtemp(world->directory));
    write_file(world, "lunfs", lunfs, 0755);
    write_file(world, "disk0.raw", "", 0600);
    write_file(
        world, "vm.json",
        "{\"version\": 1, \"memory_bytes\": 67108864, \"vcpus\": 1, \"command_line\": \"\",\n"
        " \"kernel\": \"kernel\",\n"
        " \"disks\": [\"disk0.raw\"]}",
        0600);
    text_add(&path, "%s:/usr/bin:/bin", world->directory);
    setenv("PATH", path.bytes, 1);
    assert_true(vm_load(&world->vm, world->directory, &why));
    world->engine = (struct engine){"test", 1u << ENGINE_FORCED_DETACH, .order = take_order};
    *keeper = (struct keeper){.vm = &world->vm,
                              .base = event_base_new(),
                              .life = {&world->engine, .own = world},
                              .shell.core = {PHASE_LIVE, .guest = GUEST_RUNNING}};
    text_init(&path, path.bytes, path.capacity);
    text_add(&path, "%s/control", world->directory);
    const struct control_socket_config config = {.base = keeper->base, .path = path.bytes};
    assert_int_equal(control_socket_open(&config, &keeper->control), 0);
    assert_true(disk_exports_begin(&keeper->exports, &world->vm, &why));
    keeper_devices_begin(keeper);
    *state = world;
    return 0;
}

static int tear_down(void **state)
{
    struct world *world = *state;
    TEXT(command, 100);
    disk_exports_end(&world->keeper.exports);
    assert_false(is_there(world, "exported-disk0.raw"));
    control_socket_close(world->keeper.control);
    event_base_free(world->keeper.base);
    vm_unload(&world->vm);
    text_add(&command, "rm -r %s", world->directory);
    assert_int_equal(system(command.bytes), 0);
    free(world);
    return 0;
}

static int wish(struct world *world, const char *command, const char *arguments, const char **why)
{
    struct json_object *json = json_tokener_parse(arguments);
    assert_non_null(json);
    const struct qmp_request request = {.command = command, .arguments = json};
    int result = keeper_command(&world->keeper, &request, NULL, why);
    json_object_put(json);
    return result;
}

static int add_disk(struct world *world, const char *drive, const char **why)
{
    TEXT(arguments, 200);
    text_add(&arguments, "{\"driver\": \"virtio-blk-pci\", \"drive\": \"%s\"}", drive);
    return wish(world, "device_add", arguments.bytes, why);
}

static void expect_order(struct world *world, enum order what, unsigned slot)
{
    assert_int_equal(world->order.what, what);
    assert_int_equal(world->order.index, slot);
    world->order.what = 0;
}

// --- coming --------------------------------------------------------------------------------------

static void disk_comes(void **state)
{
    struct world *world = *state;
    const char *why;
    assert_true(add_disk(world, "1M", &why) > 0);
    expect_order(world, ORDER_PLUG, SECOND);
    assert_true(is_there(world, "exported-disk1.raw"));
    assert_int_equal(add_disk(world, "1M", &why), -CODE_BUSY);
    keeper_devices_hear(&world->keeper, REPORT_PLUGGED, SECOND);
    assert_int_equal(world->keeper.change.slot, 0);
    assert_int_equal(count_disks(world), 2);
}

static void disk_that_is_refused_leaves_nothing(void **state)
{
    struct world *world = *state;
    const char *why;
    assert_true(add_disk(world, "1M", &why) > 0);
    expect_order(world, ORDER_PLUG, SECOND);
    keeper_devices_hear(&world->keeper, REPORT_REFUSED, SECOND);
    assert_false(is_there(world, "disk1.raw"));
    assert_false(is_there(world, "exported-disk1.raw"));
    assert_int_equal(count_disks(world), 1);
    // One that was there before stays.
    write_file(world, "old.raw", "", 0600);
    TEXT(path, 100);
    text_add(&path, "%s/old.raw", world->directory);
    assert_true(add_disk(world, path.bytes, &why) > 0);
    keeper_devices_hear(&world->keeper, REPORT_REFUSED, SECOND + 1);
    assert_true(is_there(world, "old.raw"));
    assert_int_equal(count_disks(world), 1);
}

static void disk_that_another_node_has_is_refused(void **state)
{
    struct world *world = *state;
    const char *why;
    write_file(world, "refused.raw", "", 0600);
    TEXT(path, 100);
    text_add(&path, "%s/refused.raw", world->directory);
    assert_true(add_disk(world, path.bytes, &why) < 0);
    assert_non_null(strstr(why, "refused.raw: lunfs: n2 has it"));
    assert_true(is_there(world, "refused.raw"));
    assert_int_equal(count_disks(world), 1);
    assert_int_equal(world->keeper.change.slot, 0);
}

// The description cannot be written: its directory is gone.
static void disk_without_an_entry_does_not_come(void **state)
{
    struct world *world = *state;
    const char *why;
    write_file(world, "old.raw", "", 0600);
    TEXT(path, 100);
    text_add(&path, "%s/old.raw", world->directory);
    strcat(world->vm.directory, "/none");
    assert_true(add_disk(world, path.bytes, &why) < 0);
    assert_non_null(strstr(why, "No such file"));
    assert_int_equal(world->order.what, 0);
    assert_false(is_there(world, "exported-old.raw"));
    assert_int_equal(count_disks(world), 1);
}

// --- going ---------------------------------------------------------------------------------------

static void disk_goes_when_the_guest_lets_go(void **state)
{
    struct world *world = *state;
    const char *why;
    assert_int_equal(wish(world, "device_del", "{\"id\": \"disk7.raw\"}", &why), -CODE_NO_DEVICE);
    world->keeper.guest_patience_s = 1000;
    keeper_devices_hear(&world->keeper, REPORT_LEFT, FIRST); // which nobody has asked for
    keeper_devices_hear(&world->keeper, REPORT_LEFT, UINT8_MAX);
    assert_true(wish(world, "device_del", "{\"id\": \"disk0.raw\"}", &why) > 0);
    expect_order(world, ORDER_EJECT, FIRST);
    assert_int_equal(count_disks(world), 1);
    keeper_devices_hear(&world->keeper, REPORT_LEFT, FIRST);
    assert_int_equal(count_disks(world), 0);
    assert_true(is_there(world, "disk0.raw"));
    assert_false(is_there(world, "exported-disk0.raw"));
    // The next one gets another slot: the guest may still look at this one.
    assert_true(add_disk(world, "1M", &why) > 0);
    expect_order(world, ORDER_PLUG, SECOND);
}

static void silent_guest_keeps_its_disk(void **state)
{
    struct world *world = *state;
    const char *why;
    assert_true(wish(world, "device_del", "{\"id\": \"disk0.raw\"}", &why) > 0);
    expect_order(world, ORDER_EJECT, FIRST);
    event_base_loop(world->keeper.base, EVLOOP_ONCE); // its patience is over at once
    expect_order(world, ORDER_KEEP, FIRST);
    assert_int_equal(world->keeper.change.slot, 0);
    assert_int_equal(count_disks(world), 1);
    assert_true(wish(world, "device_del", "{\"id\": \"disk0.raw\", \"force\": true}", &why) > 0);
    expect_order(world, ORDER_PULL, FIRST);
}

static void expect_pending(const struct world *world, size_t count)
{
    struct json_object *ids = keeper_devices_list_pending(&world->keeper);
    assert_int_equal(json_object_array_length(ids), count);
    json_object_put(ids);
}

static void leave_pending(struct world *world)
{
    const char *why;
    world->engine.ejects_for_good = true;
    world->keeper.lock.daemons = mount_health_stamp();
    assert_true(wish(world, "device_del", "{\"id\": \"disk0.raw\"}", &why) > 0);
    expect_order(world, ORDER_EJECT, FIRST);
    event_base_loop(world->keeper.base, EVLOOP_ONCE);
    assert_int_equal(world->order.what, 0);
    expect_pending(world, 1);
}

static void pending_detach_is_repeated_and_completed(void **state)
{
    struct world *world = *state;
    struct departure departure;
    leave_pending(world);
    keeper_devices_tick(&world->keeper);
    keeper_devices_tick(&world->keeper);
    expect_order(world, ORDER_EJECT, FIRST);
    world->keeper.move.departure = &departure;
    keeper_devices_hear(&world->keeper, REPORT_LEFT, FIRST);
    keeper_devices_tick(&world->keeper);
    assert_int_equal(count_disks(world), 1);
    world->keeper.move.departure = NULL;
    keeper_devices_tick(&world->keeper);
    assert_int_equal(count_disks(world), 0);
    expect_pending(world, 0);
}

static void pending_detach_leaves_another_hosts_description_alone(void **state)
{
    struct world *world = *state;
    leave_pending(world);
    world->keeper.lock.is_due = true;
    keeper_devices_end(&world->keeper);
    assert_int_equal(count_disks(world), 1);
}

static void description_that_cannot_be_written_is_owed(void **state)
{
    struct world *world = *state;
    const char *why;
    size_t length = strlen(world->vm.directory);
    leave_pending(world);
    strcat(world->vm.directory, "/none");
    keeper_devices_hear(&world->keeper, REPORT_LEFT, FIRST);
    world->vm.directory[length] = '\0';
    assert_int_equal(count_disks(world), 1);
    assert_int_equal(keeper_description_check(&world->keeper, &why), CONTROL_SOCKET_LATER);
    siginfo_t end;
    assert_int_equal(waitid(P_PID, (id_t)world->keeper.description.writer, &end, WEXITED | WNOWAIT),
                     0);
    keeper_description_hear_child(&world->keeper);
    assert_int_equal(count_disks(world), 0);
    assert_int_equal(keeper_description_check(&world->keeper, &why), 0);
}

static void what_an_engine_cannot_do_is_refused(void **state)
{
    struct world *world = *state;
    const char *why;
    world->engine.abilities = 0;
    assert_int_equal(wish(world, "device_del", "{\"id\": \"disk0.raw\", \"force\": true}", &why),
                     -CODE_UNSUPPORTED);
    assert_non_null(strstr(why, "the engine test cannot detach"));
    world->keeper.shell.core.guest = GUEST_PAUSED;
    assert_int_equal(wish(world, "device_del", "{\"id\": \"disk0.raw\"}", &why), -CODE_VM_PAUSED);
    assert_null(strstr(why, "--force"));
    assert_int_equal(world->order.what, 0);
    assert_int_equal(count_disks(world), 1);
}

static void end_of_a_life_ends_it(void **state)
{
    struct world *world = *state;
    const char *why;
    assert_true(add_disk(world, "1M", &why) > 0);
    expect_order(world, ORDER_PLUG, SECOND);
    keeper_devices_end(&world->keeper);
    assert_int_equal(count_disks(world), 2);
    keeper_devices_begin(&world->keeper);
    assert_int_equal(world->vm.machine.disk_count, 2);
    world->keeper.guest_patience_s = 1000;
    assert_true(wish(world, "device_del", "{\"id\": \"disk0.raw\"}", &why) > 0);
    keeper_devices_end(&world->keeper);
    assert_int_equal(count_disks(world), 1);
    // What is left moves up.
    keeper_devices_begin(&world->keeper);
    assert_int_equal(world->vm.machine.disk_count, 1);
    assert_non_null(strstr(world->vm.machine.disks[0], "disk1"));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(disk_comes, set_up, tear_down),
        cmocka_unit_test_setup_teardown(disk_that_is_refused_leaves_nothing, set_up, tear_down),
        cmocka_unit_test_setup_teardown(disk_that_another_node_has_is_refused, set_up, tear_down),
        cmocka_unit_test_setup_teardown(disk_without_an_entry_does_not_come, set_up, tear_down),
        cmocka_unit_test_setup_teardown(disk_goes_when_the_guest_lets_go, set_up, tear_down),
        cmocka_unit_test_setup_teardown(silent_guest_keeps_its_disk, set_up, tear_down),
        cmocka_unit_test_setup_teardown(pending_detach_is_repeated_and_completed, set_up,
                                        tear_down),
        cmocka_unit_test_setup_teardown(pending_detach_leaves_another_hosts_description_alone,
                                        set_up, tear_down),
        cmocka_unit_test_setup_teardown(description_that_cannot_be_written_is_owed, set_up,
                                        tear_down),
        cmocka_unit_test_setup_teardown(what_an_engine_cannot_do_is_refused, set_up, tear_down),
        cmocka_unit_test_setup_teardown(end_of_a_life_ends_it, set_up, tear_down),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
