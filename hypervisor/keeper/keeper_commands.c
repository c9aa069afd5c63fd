// SPDX-License-Identifier: Apache-2.0
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <libgen.h>
#include <poll.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "base/cleanup.h"
#include "base/host/clock.h"
#include "base/json.h"
#include "base/text.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/keeper/keeper_devices.h"
#include "hypervisor/keeper/keeper_screen.h"
#include "hypervisor/keeper/keeper_state.h"
#include "hypervisor/link/side_loop.h"
#include "hypervisor/storage/disk_switch.h"
#include "hypervisor/vm/vm_parts.h"

enum { DIRECT_LOOK_MS = 5, DIRECT_PATIENCE_MS = 10000, LATE_USAGE_MS = 5000 };

static struct json_object *count_disks(const struct keeper *keeper)
{
    struct machine_slots slots;
    bool is_full[MACHINE_DISKS_MAX] = {false};
    keeper_devices_get_slots(keeper, &slots);
    for (unsigned i = 0; i < keeper->exports.count; i++)
        is_full[i] = keeper->is_slot_full[slots.disks[i]];
    return disk_exports_count(&keeper->exports, is_full);
}

// The resident memory is what the host gives the VM process, the guest's included.
static int add_usage(const struct keeper *keeper, struct json_object *result, const char **why)
{
    pid_t process = keeper->shell.process;
    char sizes[200] = "";
    long long all, resident;
    clockid_t clock;
    TEXT(path, 40);
    text_add(&path, "/proc/%d/statm", process);
    CLEANUP_CLOSE int file = open(path.bytes, O_RDONLY | O_CLOEXEC);
    bool is_read = file >= 0 && read(file, sizes, sizeof(sizes) - 1) > 0;
    *why = "the VM process has exited";
    if (process <= 0 || clock_getcpuclockid(process, &clock) != 0)
        return -CODE_VM_OFF;
    *why = "cannot read the memory use of the VM process";
    if (!is_read || sscanf(sizes, "%lld %lld", &all, &resident) != 2)
        return -CODE_HOST_RESOURCES;
    json_add_number(result, "clock_ns", clock_now_ns(CLOCK_MONOTONIC));
    json_add_number(result, "cpu_ns", clock_now_ns(clock));
    json_add_signed(result, "memory_bytes", resident * sysconf(_SC_PAGESIZE));
    return 0;
}

static int query_usage(struct keeper *keeper, struct json_object **result, const char **why)
{
    keeper_pulse_query(keeper, result, why);
    json_add_array(*result, "disks");
    return add_usage(keeper, *result, why);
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

void keeper_publish(struct keeper *keeper)
{
    struct keeper_shell *shell = &keeper->shell;
    struct json_object *answers = json_object_new_object();
    json_object_object_add(answers, "query-status", keeper_pulse_describe(keeper));
    json_object_object_add(answers, "query-resources", describe_resources(keeper));
    json_object_object_add(answers, "query-block", keeper_cdrom_describe(keeper));
    json_object_object_add(answers, "query-ft", keeper_primary_describe(keeper));
    pthread_mutex_lock(&shell->lock);
    json_object_put(shell->answers);
    shell->answers = answers;
    vm_run_path(keeper->vm, "", shell->folder);
    pthread_mutex_unlock(&shell->lock);
    shell->process = keeper->life.process;
    shell->awake_ms = clock_now_ms(CLOCK_MONOTONIC);
    keeper_pulse_write(keeper, keeper->pulse.is_due);
    keeper->pulse.is_due = false;
}

static int recall(struct keeper *keeper, const char *query, struct json_object **result)
{
    pthread_mutex_lock(&keeper->shell.lock);
    int error =
        json_object_deep_copy(json_object_object_get(keeper->shell.answers, query), result, NULL);
    pthread_mutex_unlock(&keeper->shell.lock);
    return error == 0 ? 0 : -ENOMEM;
}

// Unlike query-usage it does not ask lunfsd about the disks, so it is cheap and never waits.
static int query_resources(struct keeper *keeper, struct json_object **result, const char **why)
{
    return recall(keeper, "query-resources", result) ?: add_usage(keeper, *result, why);
}

// A pause would silence the guest's agent.
static int stop(struct keeper *keeper, struct json_object **result, const char **why)
{
    (void)result;
    if (keeper_get_core(keeper).pause != PAUSE_BY_COMMAND &&
        keeper_freeze_delays_pause(&keeper->freeze))
        return CONTROL_SOCKET_LATER;
    return keeper_ask(keeper, ON_PAUSE, 0, why);
}

// The VM keeps its supervisor, so HA sees no stop, and the reboot outlives the command.
static int reboot_by_button(struct keeper *keeper, struct json_object *arguments, const char **why)
{
    struct json_object *given = json_object_object_get(arguments, "timeout_ms");
    int64_t ms = json_object_is_type(given, json_type_int) ? json_object_get_int64(given) : 0;
    *why = "expected the argument timeout_ms, a positive number";
    return ms > 0 ? keeper_ask(keeper, ON_REBOOT, (uint64_t)ms, why) : -EINVAL;
}

// Says who sends the next command that stops or saves the VM. Otherwise that is a user's.
static int set_stop_cause(struct keeper *keeper, struct json_object *arguments, const char **why)
{
    const char *reason = json_text_or(arguments, "reason", NULL);
    enum run_actor by = run_actor_parse(json_text_or(arguments, "by", NULL));
    *why = "expected the arguments by (ha or host) and reason";
    if ((by != RUN_BY_HA && by != RUN_BY_HOST) || reason == NULL)
        return -EINVAL;
    keeper_step(keeper,
                (struct keeper_event){.kind = ON_STOP_CAUSE, .number = by, .reason = reason});
    return 0;
}

// 1 if the argument is there and valid.
static int read_action(struct json_object *arguments, const char *name, const char *continues,
                       const char *ends, unsigned bit, unsigned *policy)
{
    const char *action = json_text_or(arguments, name, NULL);
    if (action == NULL || (strcmp(action, continues) != 0 && strcmp(action, ends) != 0))
        return 0;
    *policy = strcmp(action, ends) == 0 ? *policy | bit : *policy & ~bit;
    return 1;
}

static int set_action(struct keeper *keeper, struct json_object *arguments, const char **why)
{
    unsigned policy = keeper_get_core(keeper).policy;
    int known = read_action(arguments, "watchdog", "reset", "poweroff", ENDS_ON_WATCHDOG, &policy);
    known += read_action(arguments, "panic", "none", "shutdown", ENDS_ON_PANIC, &policy);
    *why = "expected the arguments watchdog (reset or poweroff) and panic (none or shutdown)";
    if (arguments != NULL && json_object_object_length(arguments) != known)
        return -EINVAL;
    return keeper_ask(keeper, ON_POLICY, policy, why);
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
    *why = "the VM process does not respond";
    return keeper_order(keeper, ORDER_ASK, 0) ? 0 : -CODE_VM_SILENT;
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
    bool is_sent = keeper_order(keeper, ORDER_LEND, wanted < all ? all - wanted : 0) &&
                   keeper_order(keeper, ORDER_GROW, wanted > all ? wanted - all : 0);
    *why = "the VM process does not respond";
    return is_sent ? 0 : -CODE_VM_SILENT;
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
    *why = "the VM has no such disk; another command may have just moved it";
    if (device != NULL && index < 0)
        return -CODE_NO_DEVICE;
    *why = "expected the arguments device (a disk's file) and target (an absolute path)";
    if (index < 0 || target == NULL || *target != '/')
        return -EINVAL;
    struct text text = keeper_answer(keeper, why);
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

// --- all of them ---------------------------------------------------------------------------------

// Besides ADMIT_*. Without one of the first three, a command may wait for a volume.
enum {
    AT_ONCE = 1 << 4, // either thread carries it out, as soon as the core admits it
    PUBLISHED =
        1 << 5,       // from what the main thread publishes for it, or has published if it is late
    IN_LOOP = 1 << 6, // the main thread, inside the control thread's loop
    WITH_STANDBY = 1 << 7, // a standby can follow it
    SETTING = 1 << 8,      // a standby reads it from vm.json when it takes over
    COPIES = 1 << 9,       // the guest's memory, so it waits for a freeze
    CHANGES = 1 << 10,     // the VM, which takes one change at a time, once its guest has started
    GUEST = ADMIT_IN_HOLD | WITH_STANDBY, // it concerns only the guest, and not the description
    QUERY = ADMIT_QUERY | WITH_STANDBY,
    ALWAYS = ADMIT_ALWAYS | WITH_STANDBY,
};

static int query_commands(struct keeper *keeper, struct json_object **result, const char **why);

// One without a function is answered with what was published under its name, or is only `event`.
static const struct command {
    const char *name;
    int (*run)(struct keeper *keeper, struct json_object **result, const char **why);
    int (*run_with)(struct keeper *keeper, struct json_object *arguments, const char **why);
    unsigned traits;
    enum keeper_event_kind event;
} commands[] = {
    {"query-commands", query_commands, NULL, .traits = ALWAYS | AT_ONCE},
    {"query-status", keeper_pulse_query, NULL, .traits = ALWAYS | PUBLISHED},
    {"query-usage", query_usage, NULL, .traits = QUERY | PUBLISHED},
    {"query-resources", query_resources, NULL, .traits = ALWAYS | PUBLISHED},
    {"stop", stop, NULL, .traits = GUEST | AT_ONCE},
    {"cont", NULL, NULL, .traits = GUEST | AT_ONCE, .event = ON_RESUME},
    {"system_reset", NULL, NULL, .traits = GUEST | AT_ONCE, .event = ON_RESET},
    {"system_powerdown", NULL, NULL, .traits = WITH_STANDBY | AT_ONCE, .event = ON_POWERDOWN},
    {"reboot", NULL, reboot_by_button, .traits = WITH_STANDBY | AT_ONCE},
    {"quit", NULL, NULL, .traits = ALWAYS | AT_ONCE, .event = ON_QUIT},
    {"set-host-shutdown", NULL, keeper_host_shutdown_set, .traits = CHANGES | SETTING},
    {"set-disk-shares", NULL, keeper_shares_set, .traits = CHANGES | SETTING},
    {"set-settings", NULL, keeper_settings_set, .traits = CHANGES | SETTING},
    {"set-vcpus", NULL, keeper_vcpus_set, .traits = CHANGES},
    {"set-action", NULL, set_action, .traits = GUEST | AT_ONCE},
    {"set-stop-cause", NULL, set_stop_cause, .traits = ALWAYS | AT_ONCE},
    {"query-vnc", keeper_screen_query, NULL, .traits = QUERY | AT_ONCE},
    {"send-key", NULL, keeper_screen_send_key, .traits = GUEST | AT_ONCE},
    {"query-balloon", query_balloon, NULL, .traits = QUERY},
    {"balloon", NULL, balloon, .traits = GUEST},
    {"block_resize", NULL, resize, .traits = 0},
    {"update-disks", keeper_devices_update, NULL, .traits = CHANGES},
    {"block-switch", NULL, switch_disk, .traits = CHANGES},
    {"fs-freeze", NULL, keeper_freeze_begin, .traits = GUEST | IN_LOOP},
    {"fs-thaw", NULL, keeper_freeze_thaw, .traits = GUEST | ADMIT_IN_MOVE | AT_ONCE},
    {"hold", NULL, keeper_hold_begin, .traits = CHANGES | IN_LOOP},
    {"release", NULL, keeper_hold_release, .traits = ADMIT_IN_HOLD},
    {"relocate", NULL, keeper_relocate, .traits = ADMIT_IN_HOLD},
    {"rename", NULL, keeper_rename, .traits = CHANGES},
    {"query-block", NULL, NULL, .traits = QUERY | PUBLISHED},
    {"eject", NULL, keeper_cdrom_eject, .traits = 0},
    {"blockdev-change-medium", NULL, keeper_cdrom_change, .traits = 0},
    {"device_add", NULL, keeper_device_add, .traits = CHANGES},
    {"device_del", NULL, keeper_device_del, .traits = CHANGES},
    {"nvram-flush", keeper_nvram_flush, NULL, .traits = GUEST},
    {"set_link", NULL, keeper_set_link, .traits = CHANGES},
    {"set-network", NULL, keeper_set_network, .traits = CHANGES},
    {"migrate", NULL, keeper_migrate, .traits = COPIES},
    {"migrate_cancel", keeper_cancel, NULL,
     .traits = ADMIT_IN_MOVE | ADMIT_WITHOUT_GUEST | WITH_STANDBY},
    {"save", NULL, keeper_save, .traits = COPIES},
    {"snapshot-save", NULL, keeper_snapshot, .traits = COPIES},
    {"calc-dirty-rate", NULL, keeper_measure, .traits = 0},
    {"ft-start", NULL, keeper_primary_start, .traits = 0},
    {"ft-stop", keeper_primary_stop, NULL, .traits = ADMIT_IN_MOVE | WITH_STANDBY},
    {"ft-failover", keeper_primary_fail_over, NULL, .traits = WITH_STANDBY},
    {"query-ft", NULL, NULL, .traits = ALWAYS | PUBLISHED},
};

enum { COMMANDS = sizeof(commands) / sizeof(commands[0]) };

static int query_commands(struct keeper *keeper, struct json_object **result, const char **why)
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

static const struct command *find(const struct qmp_request *request, const char **why)
{
    for (size_t i = 0; i < COMMANDS; i++) {
        if (strcmp(commands[i].name, request->command) == 0)
            return &commands[i];
    }
    *why = "unknown command; query-commands lists the commands";
    return NULL;
}

static int run(struct keeper *keeper, const struct command *command, struct json_object *arguments,
               struct json_object **result, const char **why)
{
    if (command->run_with != NULL)
        return command->run_with(keeper, arguments, why);
    *why = "the command takes no arguments";
    if (arguments != NULL && json_object_object_length(arguments) != 0)
        return -EINVAL;
    if (command->run != NULL)
        return command->run(keeper, result, why);
    return (command->traits & PUBLISHED) != 0 ? recall(keeper, command->name, result)
                                              : keeper_ask(keeper, command->event, 0, why);
}

// What a VM is does not change behind its standby's back, or under the writer of its description.
static int find_refusal(const struct keeper *keeper, unsigned traits, const char **why)
{
    const struct keeper_core core = keeper_get_core(keeper);
    int refusal = keeper_core_admit(&core, traits, why);
    if (refusal != 0)
        return refusal;
    if (keeper->description.writer != 0 && (traits & (ADMIT_IN_HOLD | AT_ONCE)) == 0)
        return CONTROL_SOCKET_LATER;
    if ((traits & WITH_STANDBY) != 0)
        return 0;
    *why =
        "the VM is fault tolerant, and its standby could not follow this; run `lunvm ft disable` "
        "first";
    if (keeper->primary.state != PRIMARY_OFF &&
        ((traits & SETTING) == 0 || keeper->primary.state == PRIMARY_DECIDING))
        return -CODE_HAS_STANDBY;
    *why = "the VM's standby has taken over, and cannot read its vm.json yet; try again";
    if (keeper->has_stale_settings)
        return -CODE_BUSY;
    *why = keeper_devices_find_hindrance(keeper);
    if ((traits & CHANGES) != 0 && *why != NULL)
        return -CODE_BUSY;
    return (traits & COPIES) != 0 && keeper_freeze_is_busy(&keeper->freeze) ? CONTROL_SOCKET_LATER
                                                                            : 0;
}

int keeper_command(struct keeper *keeper, const struct qmp_request *request,
                   struct json_object **result, const char **why)
{
    const struct command *command = find(request, why);
    int status = command != NULL ? find_refusal(keeper, command->traits, why) : -ENOSYS;
    if (status != 0)
        return status;
    bool stays = (command->traits & (AT_ONCE | IN_LOOP)) != 0;
    unsigned depth = stays ? 0 : side_loop_leave_all(keeper->shell.loop);
    if ((command->traits & PUBLISHED) != 0)
        keeper_publish(keeper);
    status = run(keeper, command, request->arguments, result, why);
    if (status == 0 && command->run == query_usage)
        json_object_object_add(*result, "disks", count_disks(keeper));
    side_loop_reenter(keeper->shell.loop, depth);
    return status;
}

// Only the main thread refuses a command, because it may be about to end what is in the way.
int keeper_command_at_once(struct keeper *keeper, const struct qmp_request *request,
                           uint64_t waited_ms, struct json_object **result, const char **why)
{
    const struct command *command = find(request, why);
    const struct keeper_core core = keeper_get_core(keeper);
    if (command == NULL)
        return -ENOSYS;
    if ((command->traits & AT_ONCE) != 0 && keeper_core_admit(&core, command->traits, why) == 0)
        return run(keeper, command, request->arguments, result, why);
    if ((command->traits & PUBLISHED) == 0 || waited_ms < KEEPER_LATE_MS)
        return CONTROL_SOCKET_QUEUED;
    *why = "the guest has stopped";
    if (keeper_end_is_final(core.end))
        return -CODE_VM_OFF;
    return command->run == query_usage && waited_ms < LATE_USAGE_MS
               ? CONTROL_SOCKET_QUEUED
               : run(keeper, command, request->arguments, result, why);
}
