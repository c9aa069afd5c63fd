// SPDX-License-Identifier: Apache-2.0
// Verbs that change what a machine is, while it is off: nobody can start it meanwhile.
#include <string.h>

#include "base/cleanup.h"
#include "base/json.h"
#include "base/text.h"
#include "hypervisor/link/control_call.h"
#include "hypervisor/link/vm_presence.h"
#include "hypervisor/tool/tool.h"
#include "hypervisor/tool/tool_cloud_init.h"
#include "hypervisor/tool/tool_engine.h"
#include "hypervisor/tool/tool_firmware.h"
#include "hypervisor/tool/tool_revision.h"
#include "hypervisor/vm/files/vm_changes.h"
#include "hypervisor/vm/hardware/pci_places.h"
#include "hypervisor/vm/machine_files.h"
#include "hypervisor/vm/vm.h"
#include "hypervisor/vm/vm_access.h"
#include "hypervisor/vm/vm_check.h"
#include "hypervisor/vm/vm_drives.h"
#include "hypervisor/vm/vm_settings.h"
#include "hypervisor/vm/vm_uuid.h"

// --- set -----------------------------------------------------------------------------------------

static bool alter_memory(struct vm *vm, const struct tool_options *options, struct text *why)
{
    const struct machine_options *wanted = &options->machine;
    struct machine_options *machine = &vm->machine;
    struct vm_memory_sizes before = vm_memory_sizes_of(machine, &vm->memory);
    if (tool_is_given(options, "memory"))
        machine->memory_bytes = wanted->memory_bytes;
    if (tool_is_given(options, "memory-max"))
        machine->memory_max_bytes = wanted->memory_max_bytes;
    if (tool_is_given(options, "pages"))
        machine->pages = wanted->pages;
    if (tool_is_given(options, "reserve"))
        vm->memory.reserved_bytes = options->memory.reserved_bytes;
    if (tool_is_given(options, "limit"))
        vm->memory.limit_bytes = options->memory.limit_bytes;
    if (tool_is_given(options, "shares"))
        vm->memory.shares = options->memory.shares;
    return vm_check_memory(vm_memory_sizes_of(machine, &vm->memory), before, why);
}

static bool alter_hardware(struct vm *vm, const struct tool_options *options, struct text *why)
{
    struct machine_options *machine = &vm->machine;
    struct topology before = topology_of(&machine->hardware, machine->vcpu_count);
    for (unsigned i = 0; i < MACHINE_CDROMS_MAX; i++) {
        if (tool_is_given(options, vm_cdrom_names[i]))
            machine->cdroms[i].is_present = options->machine.cdroms[i].is_present;
    }
    if (tool_is_given(options, "vcpus"))
        machine->vcpu_count = options->machine.vcpu_count;
    if (tool_is_given(options, "kernel")) // for the check; alter_settings copies it
        machine->boot.kernel = options->machine.boot.kernel;
    if (!tool_apply_settings(options->call, &machine->hardware, why) ||
        !tool_apply_processors(options->call, machine, before, why))
        return false;
    if (!hardware_has_level(&machine->hardware, 2) && !tool_is_given(options, "uuid"))
        vm_uuid_renew(&machine->hardware); // to none
    vm_uuid_complete(&machine->hardware);
    if (!pci_places_are_kept(machine) && pci_places_forget(machine, vm->disk_count))
        tool_say_warning("warning: below hardware level 3, devices of %s move to other PCI slots",
                         vm->name);
    return true;
}

static bool alter_settings(struct vm *vm, const struct tool_options *options, struct text *why)
{
    const struct machine_options *wanted = &options->machine;
    struct machine_options *machine = &vm->machine;
    if (tool_is_given(options, "vsock"))
        machine->vsock_cid = wanted->vsock_cid;
    if (tool_is_given(options, "append"))
        machine->boot.command_line = wanted->boot.command_line;
    if (tool_is_given(options, "on-disk-loss"))
        vm->on_disk_loss = (enum vm_loss)options->on_disk_loss;
    if (tool_is_given(options, "on-host-shutdown"))
        vm->on_host_shutdown = options->on_host_shutdown;
    if (tool_is_given(options, "initrd") && !tool_is_given(options, "kernel") &&
        machine->boot.kernel == NULL) {
        text_fail(why, CODE_SETTING, "%s: an initrd needs a kernel, and this VM has none",
                  vm->name);
        return false;
    }
    if (tool_is_given(options, "passthrough") && !vm_access_grant_devices(vm, why))
        return false;
    for (unsigned i = 0; i < MACHINE_CDROMS_MAX; i++) {
        if (tool_is_given(options, vm_cdrom_names[i]) &&
            !tool_insert_medium(vm, i, wanted->cdroms[i].file, why))
            return false;
    }
    if (tool_is_given(options, "kernel")) {
        if (!machine_file_take_in(vm->directory, wanted->boot.kernel, "kernel", why))
            return false;
        machine->boot.kernel = "kernel";
    }
    if (tool_is_given(options, "firmware") && machine->hardware.uefi == HARDWARE_UEFI_OFF) {
        if (!machine_file_take_in(vm->directory, wanted->boot.firmware, "firmware", why))
            return false;
        machine->boot.firmware = "firmware";
    }
    if (tool_is_given(options, "initrd")) {
        if (!machine_file_take_in(vm->directory, wanted->boot.initrd, "initrd", why))
            return false;
        machine->boot.initrd = "initrd";
    }
    return true;
}

static bool is_limit(const struct cli_option *option)
{
    const struct vm_setting *setting = vm_setting_of_option(option->name);
    return setting != NULL && vm_change_is_live(setting->member) &&
           strcmp(option->name, "disk-shares") != 0;
}

// Some settings can change while the VM runs, and its supervisor owns vm.json.
static bool is_for_supervisor(const struct vm *vm, const struct cli_call *call)
{
    struct vm_runner runner;
    bool has_setting = false;
    for (int i = 0; i < call->given_count; i++) {
        const struct cli_option *option = call->given[i].option;
        if (option->id == TOOL_OPTION_OUTCOME || option->id == TOOL_OPTION_IF_REVISION)
            continue;
        has_setting = option->id == TOOL_OPTION_ON_HOST_SHUTDOWN ||
                      strcmp(option->name, "disk-shares") == 0 || is_limit(option) ||
                      (strcmp(option->name, "vcpus") == 0 && vm->machine.hardware.vcpus_max != 0);
        if (!has_setting)
            return false;
    }
    vm_find_runner(vm, &runner);
    return runner.is_running && has_setting;
}

// Takes `value`.
static int tell_supervisor(const struct vm *vm, const char *command, const char *name,
                           struct json_object *value)
{
    CLEANUP_JSON struct json_object *arguments = json_object_new_object();
    json_object_object_add(arguments, name, value);
    TEXT(why, PATH_MAX + 200);
    int socket = vm_connect(vm, "control", &why);
    if (socket < 0)
        return tool_fail_why(CODE_CHANGE, &why);
    bool is_done = control_call(socket, command, arguments, NULL, &why);
    return is_done ? TOOL_EXIT_OK
                   : tool_fail(code_or(&why, CODE_CHANGE), "%s: %s", vm->name, why.bytes);
}

static int set_limits(const struct vm *vm, const struct cli_call *call)
{
    CLEANUP_JSON struct json_object *changes = json_object_new_object();
    for (int i = 0; i < call->given_count; i++) {
        const struct cli_given *given = &call->given[i];
        if (is_limit(given->option))
            json_add_text(changes, vm_setting_of_option(given->option->name)->member, given->value);
    }
    return json_object_object_length(changes) > 0
               ? tell_supervisor(vm, "set-settings", "now", json_object_get(changes))
               : TOOL_EXIT_OK;
}

static int set_running(const struct vm *vm, const struct tool_options *options)
{
    const char *shares = cli_value(options->call, "disk-shares");
    CLEANUP_CLOSE int lock = -1;
    int status = TOOL_EXIT_OK;
    TEXT(why, PATH_MAX + 200);
    if (!revision_lock(options->call, vm, &lock, &why) ||
        !revision_check_stored(options->call, vm, &why))
        return tool_fail_why(CODE_CHANGE, &why);
    if (cli_has(options->call, "vcpus"))
        status = tell_supervisor(vm, "set-vcpus", "count",
                                 json_object_new_int64(options->machine.vcpu_count));
    if (status == TOOL_EXIT_OK && shares != NULL)
        status = tell_supervisor(vm, "set-disk-shares", "shares", json_object_new_string(shares));
    if (status == TOOL_EXIT_OK && cli_has(options->call, "on-host-shutdown"))
        status = tell_supervisor(
            vm, "set-host-shutdown", "policy",
            json_object_new_string(vm_host_shutdown_names[options->on_host_shutdown]));
    return status == TOOL_EXIT_OK ? set_limits(vm, options->call) : status;
}

static int set_stopped(struct vm *vm, const struct tool_options *options,
                       const struct tool_cloud_init *cloud_init)
{
    TEXT(why, PATH_MAX + 200);
    if (!vm_presence_take_stopped(vm, &why)) {
        if (why.code == CODE_VM_RUNNING && tool_is_given(options, "vcpus"))
            text_add(&why,
                     "; only a VM with --engine qemu and --vcpus-max gets vCPUs while it runs");
        return tool_fail_why(CODE_CHANGE, &why);
    }
    if (!revision_check_stored(options->call, vm, &why))
        return tool_fail_why(CODE_CHANGE, &why);
    const struct hardware before = vm->machine.hardware;
    if (!alter_memory(vm, options, &why) || !alter_hardware(vm, options, &why))
        return tool_refuse("%s", why.bytes);
    if (!tool_engine_change(vm, options->call, &before, &why))
        return tool_fail_why(CODE_CHANGE, &why);
    if (!vm_check_hardware(&vm->machine, &why) || !tool_engine_check(&vm->machine, &why))
        return tool_refuse("%s", why.bytes);
    bool is_done = tool_cloud_init_change(cloud_init, vm, &why) &&
                   alter_settings(vm, options, &why) && tool_firmware_change(vm, options, &why) &&
                   vm_save(vm, vm->directory, &why);
    if (!is_done)
        return tool_fail_why(CODE_CHANGE, &why);
    tool_cloud_init_finish(cloud_init, vm);
    tool_firmware_warn_of_bus(vm);
    tool_engine_say_change(vm, &before);
    tool_warn_of_saved_state(vm);
    return TOOL_EXIT_OK;
}

static int set(struct vm *vm, const struct tool_options *options)
{
    struct tool_cloud_init cloud_init;
    TEXT(why, PATH_MAX + 200);
    if (is_for_supervisor(vm, options->call))
        return set_running(vm, options);
    if (!tool_cloud_init_parse(&cloud_init, options->call, &why))
        return tool_refuse("%s", why.bytes);
    int status = set_stopped(vm, options, &cloud_init);
    tool_cloud_init_release(&cloud_init);
    return status;
}

static int run_set(const struct cli_call *call)
{
    return tool_on_vm(call, set);
}

// --- command line --------------------------------------------------------------------------------

const struct cli_command tool_set_command = {
    .name = "set",
    .operands = "NAME",
    .summary = "Change the settings of a stopped VM",
    .notes = "Settings that are not given stay as they are; the defaults are those of a new VM. "
             "The limits of CPU, disks and NICs, --on-host-shutdown and --disk-shares can also be "
             "set while the VM runs, and "
             "--vcpus can be raised up to --vcpus-max.",
    .examples = "lunvm set web --memory 4G --vcpus 4\n",
    .options = {tool_hardware_options, tool_setting_options, tool_firmware_reset_options,
                tool_policy_options, tool_cloud_init_options, tool_revision_options,
                tool_outcome_options},
    .run = run_set,
};
