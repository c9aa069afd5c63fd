// SPDX-License-Identifier: Apache-2.0
#include <errno.h>
#include <inttypes.h>
#include <libgen.h>
#include <poll.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "base/host/clock.h"
#include "base/json.h"
#include "base/text.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/keeper/keeper_devices.h"
#include "hypervisor/keeper/keeper_screen.h"
#include "hypervisor/keeper/keeper_state.h"
#include "hypervisor/storage/disk_switch.h"
#include "hypervisor/vm/vm_parts.h"

enum { DIRECT_LOOK_MS = 5, DIRECT_PATIENCE_MS = 10000 };

static int give_number(const struct keeper *keeper, enum order order, uint64_t number,
                       const char **why)
{
    *why = "the VM process does not respond";
    return keeper_order(keeper, order, number) ? 0 : -CODE_VM_SILENT;
}

static int give(const struct keeper *keeper, enum order order, const char **why)
{
    return give_number(keeper, order, 0, why);
}

static int query_status(struct keeper *keeper, struct json_object **result, const char **why)
{
    (void)why;
    *result = keeper_pulse_describe(keeper);
    keeper_pulse_add_freeze(keeper, *result);
    return 0;
}

// What the host gives it of its memory, the guest's included.
static int64_t resident_bytes(pid_t process)
{
    long long all = 0, resident = 0;
    TEXT(path, 40);
    text_add(&path, "/proc/%d/statm", process);
    FILE *file = fopen(path.bytes, "re");
    if (file == NULL || fscanf(file, "%lld %lld", &all, &resident) != 2)
        resident = 0;
    if (file != NULL)
        fclose(file);
    return resident * sysconf(_SC_PAGESIZE);
}

static struct json_object *count_disks(const struct keeper *keeper)
{
    struct machine_slots slots;
    bool is_full[MACHINE_DISKS_MAX] = {false};
    keeper_devices_get_slots(keeper, &slots);
    for (unsigned i = 0; i < keeper->exports.count; i++)
        is_full[i] = keeper->is_slot_full[slots.disks[i]];
    return disk_exports_count(&keeper->exports, is_full);
}

int keeper_add_usage(pid_t process, struct json_object *result, const char **why)
{
    clockid_t clock;
    *why = "the VM process has exited";
    if (process <= 0 || clock_getcpuclockid(process, &clock) != 0)
        return -CODE_VM_OFF;
    json_add_number(result, "clock_ns", clock_now_ns(CLOCK_MONOTONIC));
    json_add_number(result, "cpu_ns", clock_now_ns(clock));
    json_add_signed(result, "memory_bytes", resident_bytes(process));
    return 0;
}

static int query_usage(struct keeper *keeper, struct json_object **result, const char **why)
{
    query_status(keeper, result, why);
    int error = keeper_add_usage(keeper->life.process, *result, why);
    if (error == 0)
        json_object_object_add(*result, "disks", count_disks(keeper));
    return error;
}

static struct json_object *describe_resources(const struct keeper *keeper)
{
    const struct machine_options *machine = &keeper->vm->machine;
    struct json_object *result = json_object_new_object();
    json_add_text(result, "engine", engine_of(machine)->name);
    json_add_number(result, "vcpus", machine->vcpu_count);
    json_add_number(result, "memory_size_bytes", vm_memory_bytes(keeper->vm));
    struct json_object *taps = json_add_array(result, "taps");
    for (unsigned i = 0; i < machine->card_count; i++) {
        char tap[CARD_NAME_BYTES];
        if (card_find_tap(&machine->cards[i], tap))
            json_append_text(taps, tap);
    }
    return result;
}

// Unlike query-usage it does not ask lunfsd about the disks, so it is cheap and never waits.
static int query_resources(struct keeper *keeper, struct json_object **result, const char **why)
{
    *result = describe_resources(keeper);
    return keeper_add_usage(keeper->life.process, *result, why);
}

struct json_object *keeper_describe_queries(struct keeper *keeper)
{
    struct json_object *answers = json_object_new_object(), *drives, *tolerance;
    const char *why;
    keeper_cdrom_query(keeper, &drives, &why);
    keeper_primary_query(keeper, &tolerance, &why);
    json_object_object_add(answers, "query-status", keeper_pulse_describe(keeper));
    json_object_object_add(answers, "query-resources", describe_resources(keeper));
    json_object_object_add(answers, "query-block", drives);
    json_object_object_add(answers, "query-ft", tolerance);
    return answers;
}

// What the VM process was last told. `state` follows when it has obeyed.
static bool is_ordered_to_pause(const struct keeper *keeper)
{
    return keeper->is_stopped || keeper->is_held || keeper_hold_stops_vcpus(&keeper->hold);
}

// A pause that a command has asked for is not ours to end.
void keeper_note_pause(struct keeper *keeper, bool is_paused)
{
    if (!is_paused)
        keeper_hold_hear_running(keeper);
    keeper->is_held = false;
    keeper->is_stopped = is_paused;
}

static int stop(struct keeper *keeper, struct json_object **result, const char **why)
{
    (void)result;
    if (!keeper->is_stopped && keeper_freeze_delays_pause(&keeper->freeze))
        return CONTROL_SOCKET_LATER;
    bool is_done = is_ordered_to_pause(keeper) && keeper->state == KEEPER_PAUSED;
    keeper_note_pause(keeper, true);
    if (is_done)
        return 0;
    int error = give(keeper, ORDER_PAUSE, why);
    return error != 0 ? error : REPORT_PAUSED;
}

static int go_on(struct keeper *keeper, struct json_object **result, const char **why)
{
    (void)result;
    bool is_done = !is_ordered_to_pause(keeper) && keeper->state == KEEPER_RUNS;
    keeper_note_pause(keeper, false);
    if (is_done)
        return 0;
    int error = give(keeper, ORDER_RESUME, why);
    return error != 0 ? error : REPORT_RUNS;
}

bool keeper_reset(struct keeper *keeper)
{
    if (keeper->is_cut && !keeper->begins)
        return false;
    keeper->begins = true;
    keeper_cut(keeper);
    return true;
}

static int reset(struct keeper *keeper, struct json_object **result, const char **why)
{
    (void)result;
    *why = "the VM is being powered off, or has left this host";
    return keeper_reset(keeper) ? 0 : -CODE_VM_OFF;
}

static int give_button(struct keeper *keeper, const char **why)
{
    if (keeper->state == KEEPER_PAUSED) {
        *why = "the VM is paused and cannot shut down; run `lunvm resume` first, or power it off "
               "with `lunvm stop --force`";
        return -CODE_VM_PAUSED;
    }
    int error = give(keeper, ORDER_BUTTON, why);
    if (error == 0)
        control_socket_announce(keeper->control, "POWERDOWN", NULL);
    return error;
}

static int press_button(struct keeper *keeper, struct json_object **result, const char **why)
{
    (void)result;
    int error = give_button(keeper, why);
    if (error == 0)
        keeper_outcome_request_stop(keeper);
    return error;
}

// The VM keeps its supervisor, so HA sees no stop, and the reboot outlives the command.
static int reboot_by_button(struct keeper *keeper, struct json_object *arguments, const char **why)
{
    struct json_object *given = json_object_object_get(arguments, "timeout_ms");
    int64_t ms = json_object_is_type(given, json_type_int) ? json_object_get_int64(given) : 0;
    *why = "the VM is being shut down";
    if (keeper_outcome_is_stopping(keeper))
        return -CODE_BUSY;
    *why = "expected the argument timeout_ms, a positive number";
    int error = ms > 0 ? give_button(keeper, why) : -EINVAL;
    if (error == 0)
        keeper->outcome.reboots_until_ms = clock_now_ms(CLOCK_MONOTONIC) + (uint64_t)ms;
    return error;
}

// --- memory --------------------------------------------------------------------------------------

// What the guest knows of it is as old as the question before, which each one renews.
static int query_balloon(struct keeper *keeper, struct json_object **result, const char **why)
{
    static const char *const names[] = VIRTIO_BALLOON_S_NAMES;
    struct json_object *statistics = json_object_new_object();
    uint64_t all = vm_memory_bytes(keeper->vm), plugged = keeper->memory[VIRTIO_MEM_PLUGGED];
    for (unsigned i = 0; i < VIRTIO_BALLOON_S_NR; i++)
        json_add_signed(statistics, names[i], (int64_t)keeper->memory[i]);
    uint64_t has = keeper->vm->machine.memory_bytes - keeper->memory[VIRTIO_BALLOON_LENT] + plugged;
    *result = json_object_new_object();
    json_add_signed(*result, "actual", (int64_t)has);
    json_object_object_add(*result, "statistics", statistics);
    uint64_t shares = keeper->vm->memory.shares != 0 ? keeper->vm->memory.shares : all >> 20;
    json_add_number(*result, "memory_bytes", all);
    json_add_number(*result, "plugged_bytes", plugged);
    json_add_number(*result, "reserved_bytes", vm_reserved_bytes(keeper->vm));
    json_add_number(*result, "limit_bytes", vm_limit_bytes(keeper->vm));
    json_add_number(*result, "shares", shares);
    return give(keeper, ORDER_ASK, why);
}

// Below what it started with the guest lends some of it, above it gets more.
static int balloon(struct keeper *keeper, struct json_object *arguments, const char **why)
{
    const struct machine_options *machine = &keeper->vm->machine;
    struct json_object *value = json_object_object_get(arguments, "value");
    int64_t given = json_object_is_type(value, json_type_int) ? json_object_get_int64(value) : 0;
    uint64_t wanted = given > 0 ? (uint64_t)given : 0, all = machine->memory_bytes;
    if (wanted == 0 || (wanted > all && wanted > machine->memory_max_bytes) ||
        json_object_object_length(arguments) != 1) {
        *why = "expected one argument, value: the guest's memory in bytes, at most the VM's "
               "--memory or --memory-max";
        return -EINVAL;
    }
    int error = give_number(keeper, ORDER_LEND, wanted < all ? all - wanted : 0, why);
    return error != 0 ? error
                      : give_number(keeper, ORDER_GROW, wanted > all ? wanted - all : 0, why);
}

// --- disks ---------------------------------------------------------------------------------------

// {"device": its file, "size": bytes}
static int resize(struct keeper *keeper, struct json_object *arguments, const char **why)
{
    struct json_object *device, *size;
    TEXT(bytes, 24);
    *why = "expected the arguments device (a disk's file) and size (in bytes)";
    if (!json_object_object_get_ex(arguments, "device", &device) ||
        !json_object_object_get_ex(arguments, "size", &size) ||
        !json_object_is_type(size, json_type_int))
        return -EINVAL;
    *why = "cannot resize the disk; see the VM's log in /run/lunvm on its host";
    text_add(&bytes, "%" PRId64, json_object_get_int64(size));
    return disk_exports_resize(&keeper->exports, json_object_get_string(device), bytes.bytes)
               ? 0
               : -EIO;
}

bool keeper_leave_direct_path(const struct keeper *keeper, struct text *why)
{
    for (unsigned waited_ms = 0; engine_is_direct(&keeper->life); waited_ms += DIRECT_LOOK_MS) {
        if (waited_ms >= DIRECT_PATIENCE_MS) {
            text_fail(why, CODE_EXPORT,
                      "a disk on the direct path has requests that are not answered yet; if the "
                      "volume is full, free some space first");
            return false;
        }
        poll(NULL, 0, DIRECT_LOOK_MS);
    }
    return true;
}

// {"device": its file, "target": the one to which that has been mirrored, "needs_copy": optional}
static int switch_disk(struct keeper *keeper, struct json_object *arguments, const char **why)
{
    const char *device = json_text_or(arguments, "device", NULL);
    const char *target = json_text_or(arguments, "target", NULL);
    int index = device != NULL ? vm_find_disk(keeper->vm, device) : -1;
    char folder[PATH_MAX];
    struct text text;
    *why = "the VM has no such disk; another command may have just moved it";
    if (device != NULL && index < 0)
        return -CODE_NO_DEVICE;
    *why = "expected the arguments device (a disk's file) and target (an absolute path)";
    if (index < 0 || target == NULL || *target != '/')
        return -EINVAL;
    *why = keeper_devices_find_hindrance(keeper);
    if (*why != NULL)
        return -CODE_BUSY;
    *why = keeper->why;
    text_init(&text, keeper->why, sizeof(keeper->why));
    text_copy(folder, sizeof(folder), target);
    if (!disk_exports_can_serve(dirname(folder), &text))
        return -code_or(&text, CODE_NO_VOLUME);
    const struct disk_switch_wish wish = {.index = (unsigned)index,
                                          .target = target,
                                          .needs_copy = json_flag(arguments, "needs_copy")};
    keeper_order(keeper, ORDER_EXPECT_LOSS, true);
    bool is_done = keeper_leave_direct_path(keeper, &text) &&
                   disk_switch(keeper->vm, &keeper->exports, &wish, &text);
    keeper_order(keeper, ORDER_EXPECT_LOSS, false);
    return is_done ? 0 : -code_or(&text, CODE_STORAGE);
}

// {"policy": as --on-host-shutdown}
static int set_host_shutdown(struct keeper *keeper, struct json_object *arguments, const char **why)
{
    struct vm *vm = keeper->vm;
    enum vm_host_shutdown before = vm->on_host_shutdown;
    struct text text;
    *why = "expected the argument policy: " VM_HOST_SHUTDOWN_CHOICES;
    if (!vm_host_shutdown_parse(json_text_or(arguments, "policy", NULL), &vm->on_host_shutdown))
        return -EINVAL;
    text_init(&text, keeper->why, sizeof(keeper->why));
    *why = keeper_devices_find_hindrance(keeper);
    if (*why == NULL && vm_save(vm, vm->directory, &text))
        return 0;
    int code = *why != NULL ? CODE_BUSY : code_or(&text, CODE_CHANGE);
    *why = *why != NULL ? *why : keeper->why;
    vm->on_host_shutdown = before;
    return -code;
}

void keeper_power_off(struct keeper *keeper)
{
    keeper_outcome_request_stop(keeper);
    keeper->begins = false;
    keeper_cut(keeper);
}

static int quit(struct keeper *keeper, struct json_object **result, const char **why)
{
    (void)result;
    (void)why;
    keeper_power_off(keeper);
    return 0;
}

static const struct {
    const char *name;
    int (*run)(struct keeper *keeper, struct json_object **result, const char **why);
    int (*run_with)(struct keeper *keeper, struct json_object *arguments, const char **why);
} commands[] = {
    {"query-commands", keeper_query_commands, NULL},
    {"query-status", query_status, NULL},
    {"query-usage", query_usage, NULL},
    {"query-resources", query_resources, NULL},
    {"stop", stop, NULL},
    {"cont", go_on, NULL},
    {"system_reset", reset, NULL},
    {"system_powerdown", press_button, NULL},
    {"reboot", NULL, reboot_by_button},
    {"quit", quit, NULL},
    {"set-host-shutdown", NULL, set_host_shutdown},
    {"set-disk-shares", NULL, keeper_shares_set},
    {"set-settings", NULL, keeper_settings_set},
    {"set-vcpus", NULL, keeper_vcpus_set},
    {"set-action", NULL, keeper_set_action},
    {"set-stop-cause", NULL, keeper_set_stop_cause},
    {"query-vnc", keeper_screen_query, NULL},
    {"send-key", NULL, keeper_screen_send_key},
    {"query-balloon", query_balloon, NULL},
    {"balloon", NULL, balloon},
    {"block_resize", NULL, resize},
    {"block-switch", NULL, switch_disk},
    {"fs-freeze", NULL, keeper_freeze_begin},
    {"fs-thaw", NULL, keeper_freeze_thaw},
    {"hold", NULL, keeper_hold_begin},
    {"release", NULL, keeper_hold_release},
    {"relocate", NULL, keeper_relocate},
    {"rename", NULL, keeper_rename},
    {"query-block", keeper_cdrom_query, NULL},
    {"eject", NULL, keeper_cdrom_eject},
    {"blockdev-change-medium", NULL, keeper_cdrom_change},
    {"device_add", NULL, keeper_device_add},
    {"device_del", NULL, keeper_device_del},
    {"nvram-flush", keeper_nvram_flush, NULL},
    {"set_link", NULL, keeper_set_link},
    {"set-network", NULL, keeper_set_network},
    {"migrate", NULL, keeper_migrate},
    {"migrate_cancel", keeper_cancel, NULL},
    {"save", NULL, keeper_save},
    {"snapshot-save", NULL, keeper_snapshot},
    {"calc-dirty-rate", NULL, keeper_measure},
    {"ft-start", NULL, keeper_primary_start},
    {"ft-stop", keeper_primary_stop, NULL},
    {"ft-failover", keeper_primary_fail_over, NULL},
    {"query-ft", keeper_primary_query, NULL},
};

enum { COMMANDS = sizeof(commands) / sizeof(commands[0]) };

int keeper_query_commands(struct keeper *keeper, struct json_object **result, const char **why)
{
    (void)keeper;
    (void)why;
    *result = json_object_new_array();
    for (size_t i = 0; i < COMMANDS; i++) {
        struct json_object *command = json_object_new_object();
        json_add_text(command, "name", commands[i].name);
        json_object_array_add(*result, command);
    }
    return 0;
}

static bool is_among(const char *command, const char *const *names)
{
    while (*names != NULL && strcmp(*names, command) != 0)
        names++;
    return *names != NULL;
}

// What a machine is does not change under its move, nor behind its standby's back. 0: it may run.
static int find_refusal(const struct keeper *keeper, const char *command, const char **why)
{
    static const char *const always[] = {"quit", "set-stop-cause", NULL};
    static const char *const in_hold[] = {"release",      "relocate",    "stop",     "cont",
                                          "system_reset", "nvram-flush", "send-key", "balloon",
                                          "set-action",   "fs-freeze",   "fs-thaw",  NULL};
    static const char *const in_move[] = {"migrate_cancel", "ft-stop", "fs-thaw", NULL};
    static const char *const copies[] = {"migrate", "save", "snapshot-save", NULL};
    static const char *const with_standby[] = {
        "stop",           "cont",      "system_reset", "system_powerdown", "send-key",
        "balloon",        "ft-stop",   "set-action",   "nvram-flush",      "ft-failover",
        "migrate_cancel", "fs-freeze", "fs-thaw",      "reboot",           NULL};
    // A standby reads these from vm.json when it takes over.
    static const char *const settings[] = {"set-settings", "set-disk-shares", "set-host-shutdown",
                                           NULL};
    static const char *const while_loading[] = {"query-status", "query-commands", "query-resources",
                                                "query-ft",     "migrate_cancel", NULL};
    bool is_loading = keeper_move_is_receiving(&keeper->move) || keeper->life.engine == NULL;
    if (is_loading && !is_among(command, always) && !is_among(command, while_loading))
        return CONTROL_SOCKET_LATER;
    if (strncmp(command, "query-", strlen("query-")) == 0 || is_among(command, always))
        return 0;
    *why = "another command holds the guest's writes for a moment; try again";
    if (keeper->hold.limit != NULL && !is_among(command, in_hold))
        return -CODE_BUSY;
    if (keeper->description.writer != 0 && !is_among(command, in_hold) &&
        strcmp(command, "system_powerdown") != 0)
        return CONTROL_SOCKET_LATER;
    *why = "this is the VM's standby; the guest runs on another host";
    if (keeper_is_standby(keeper))
        return -CODE_HAS_STANDBY;
    *why =
        "the VM is fault tolerant, and its standby could not follow this; run `lunvm ft disable` "
        "first";
    if (keeper->primary.state != PRIMARY_OFF && !is_among(command, with_standby) &&
        (!is_among(command, settings) || keeper->primary.state == PRIMARY_DECIDING))
        return -CODE_HAS_STANDBY;
    *why = "the VM's standby has taken over, and cannot read its vm.json yet; try again";
    if (keeper->has_stale_settings && !is_among(command, with_standby))
        return -CODE_BUSY;
    *why = "a migration, save or snapshot of the VM is in progress; wait for it, or run `lunvm "
           "cancel`";
    if (keeper_move_is_under_way(&keeper->move) && !is_among(command, in_move))
        return -CODE_MOVE_IN_PROGRESS;
    return keeper_freeze_is_busy(&keeper->freeze) && is_among(command, copies)
               ? CONTROL_SOCKET_LATER
               : 0;
}

bool keeper_takes_orders(const struct keeper *keeper)
{
    const char *why;
    return keeper->state != KEEPER_STARTS && !keeper->is_cut &&
           find_refusal(keeper, "stop", &why) == 0;
}

int keeper_command(struct keeper *keeper, const struct qmp_request *request,
                   struct json_object **result, const char **why)
{
    for (size_t i = 0; i < COMMANDS; i++) {
        if (strcmp(commands[i].name, request->command) != 0)
            continue;
        int refusal = find_refusal(keeper, request->command, why);
        if (refusal != 0)
            return refusal;
        if (commands[i].run_with != NULL)
            return commands[i].run_with(keeper, request->arguments, why);
        if (request->arguments == NULL || json_object_object_length(request->arguments) == 0)
            return commands[i].run(keeper, result, why);
        *why = "the command takes no arguments";
        return -EINVAL;
    }
    *why = "unknown command; query-commands lists the commands";
    return -ENOSYS;
}
