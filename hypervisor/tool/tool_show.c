// SPDX-License-Identifier: Apache-2.0
#include <inttypes.h>
#include <stdio.h>

#include "base/cli/json.h"
#include "base/error.h"
#include "base/escape.h"
#include "base/json.h"
#include "base/text.h"
#include "hypervisor/manage/cluster/vm_state.h"
#include "hypervisor/manage/ha/vm_status.h"
#include "hypervisor/manage/tolerance/standby_status.h"
#include "hypervisor/operations/boot/pending.h"
#include "hypervisor/storage/disk_capacity.h"
#include "hypervisor/storage/mirror.h"
#include "hypervisor/tool/tool.h"
#include "hypervisor/tool/tool_cloud_init.h"
#include "hypervisor/tool/tool_engine.h"
#include "hypervisor/tool/tool_labels.h"
#include "hypervisor/vm/files/revision.h"
#include "hypervisor/vm/files/vm_notes.h"
#include "hypervisor/vm/hardware/cpu_features.h"
#include "hypervisor/vm/nvram/uefi_files.h"
#include "hypervisor/vm/vm.h"
#include "hypervisor/vm/vm_drives.h"
#include "hypervisor/vm/vm_glance.h"
#include "hypervisor/vm/vm_nics.h"
#include "hypervisor/vm/vm_settings.h"

static void print_disk(const char *path)
{
    uint64_t bytes;
    TEXT(size, 128);
    int result = disk_capacity(path, &bytes);
    if (result == 0)
        text_add_size(&size, bytes);
    else if (result == -ENOENT)
        text_add(&size, "missing");
    else
        text_add(&size, "capacity unknown: %s", error_text(result));
    escape_printf("disk     %s, %s\n", path, size.bytes);
}

static void print_start(const struct vm *vm)
{
    const struct boot_options *boot = &vm->machine.boot;
    enum hardware_uefi uefi = vm->machine.hardware.uefi;
    if (uefi != HARDWARE_UEFI_OFF) {
        escape_printf("firmware %s/%s\n", vm->directory, uefi_code_name(&vm->machine.hardware));
        return;
    }
    if (boot->kernel == NULL) {
        escape_printf("firmware %s\n", boot->firmware != NULL ? boot->firmware : BOOT_FIRMWARE);
        return;
    }
    escape_printf("kernel   %s\n", boot->kernel);
    if (boot->initrd != NULL)
        escape_printf("initrd   %s\n", boot->initrd);
    escape_printf("append   %s\n", boot->command_line);
}

// Nothing for a size that is not set.
static void print_size(const char *label, uint64_t bytes)
{
    TEXT(size, 32);
    text_add_size(&size, bytes);
    if (bytes != 0)
        printf("%-8s %s\n", label, size.bytes);
}

static void print_memory(const struct vm *vm)
{
    print_size("memory", vm_memory_bytes(vm));
    print_size("memory-added", vm->memory.added_bytes);
    print_size("memory-max", vm->machine.memory_max_bytes);
    print_size("reserve", vm->memory.reserved_bytes);
    print_size("limit", vm->memory.limit_bytes);
    if (vm->memory.shares != 0)
        printf("shares   %" PRIu64 "\n", vm->memory.shares);
    if (vm->machine.pages != GUEST_PAGES_THP)
        printf("pages    %s\n", guest_pages_names[vm->machine.pages]);
}

static void print_settings(const struct hardware *hardware)
{
    for (const struct vm_setting *setting = vm_settings; setting->member != NULL; setting++) {
        TEXT(value, VM_SETTING_TEXT_BYTES);
        vm_setting_format(setting, hardware, &value);
        if (value.length > 0 && setting->option != NULL)
            escape_printf("%-8s %s\n", setting->option, value.bytes);
    }
}

static void print(const struct vm *vm, const struct vm_runner *runner, const char *state)
{
    const struct machine_options *machine = &vm->machine;
    unsigned baseline = machine->hardware.cpu_features.baseline;
    escape_printf("vm       %s\nstate    %s%s%s\n", vm->directory, state,
                  runner->is_running ? " on " : "", runner->is_running ? runner->node : "");
    if (*vm->id != '\0')
        printf("id       %s\n", vm->id);
    print_memory(vm);
    printf("vcpus    %u\n", machine->vcpu_count);
    if (machine->vsock_cid != 0)
        printf("vsock    %u\n", machine->vsock_cid);
    if (machine->hardware.cpu == HARDWARE_CPU_DEFAULT && baseline != HARDWARE_CPU_DEFAULT)
        printf("cpu      %s (default of the volume)\n", cpu_baseline_names[baseline]);
    print_settings(&machine->hardware);
    if (vm->on_host_shutdown != VM_HOST_SHUTDOWN_MIGRATE)
        printf("policy   %s at host shutdown\n", vm_host_shutdown_names[vm->on_host_shutdown]);
    print_start(vm);
    for (unsigned i = 0; i < vm->disk_count; i++)
        print_disk(vm->disks[i]);
    for (unsigned i = 0; i < MACHINE_CDROMS_MAX; i++) {
        const struct machine_cdrom *drive = &machine->cdroms[i];
        if (drive->is_present)
            escape_printf("%-8s %s\n", vm_cdrom_names[i],
                          drive->file != NULL ? drive->file : "empty");
    }
    if (vm->on_disk_loss != VM_LOSS_PAUSE)
        printf("on-disk-loss %s\n", vm_loss_names[vm->on_disk_loss]);
    for (unsigned i = 0; i < machine->card_count; i++) {
        TEXT(nic, 200);
        card_add_network(&nic, &machine->cards[i]);
        text_add(&nic, ", ");
        card_add_mac(&nic, machine->cards[i].mac);
        vm_nic_add_settings(&nic, &machine->cards[i]);
        escape_printf("nic      %s\n", nic.bytes);
    }
    tool_cloud_init_print(vm);
}

static bool find_capacity(const struct vm *vm, const char *disk, uint64_t *bytes)
{
    const struct peek_answer *seen = vm_glance_find(vm, PEEK_STATUS, vm_inside(vm, disk), "");
    if (seen == NULL || seen->error != 0 || disk_is_image(disk))
        return disk_capacity(disk, bytes) == 0;
    *bytes = seen->size;
    return true;
}

struct json_object *tool_disk_capacities(const struct vm *vm)
{
    struct json_object *capacities = json_object_new_array();
    for (unsigned i = 0; i < vm->disk_count; i++) {
        uint64_t bytes;
        bool is_known = find_capacity(vm, vm->disks[i], &bytes);
        json_object_array_add(capacities, is_known ? json_object_new_uint64(bytes) : NULL);
    }
    return capacities;
}

static void print_tolerance(const struct vm *vm, const struct vm_runner *runner)
{
    CLEANUP_JSON struct json_object *summary = json_object_new_object();
    standby_status_summarize(vm, summary);
    if (json_text_or(summary, "standby", NULL) != NULL)
        escape_printf("ft       enabled, with a standby on %s\n", json_text(summary, "standby"));
    else if (json_flag(summary, "fault_tolerant"))
        printf("ft       enabled%s\n",
               runner->is_running ? ", but without a standby; see `lunvm ft status`" : "");
}

static int show(struct vm *vm, const struct tool_options *options)
{
    struct vm_runner runner;
    TEXT(state, 32);
    static struct vm_status_source source;
    static struct vm_notes notes;
    TEXT(reason, 400);
    TEXT(of_notes, PATH_MAX + 300);
    TEXT(why, PATH_MAX + 300);
    struct vm_labels labels;
    if (!vm_notes_read(vm, &notes, &of_notes))
        tool_say_warning("warning: the notes are left out: %s", of_notes.bytes);
    if (!vm_labels_read(vm, &labels, &why))
        return tool_fail_why(CODE_FILE, &why);
    vm_state_find(NULL, vm, &runner, &state, &reason);
    const char *status = vm_status_find(&source, vm, state.bytes, &reason);
    bool is_emulated = runner.is_running && vm_state_is_emulated(vm);
    if (!options->json) {
        print(vm, &runner, state.bytes);
        print_tolerance(vm, &runner);
        tool_labels_print(&labels);
        pending_note(vm, "pending  ", &tool_remarks);
        if (vm->pending != NULL && *vm->pending_problem != '\0')
            escape_printf("warning  it has booted without its pending changes: %s\n",
                          vm->pending_problem);
        if (is_emulated)
            printf("warning  its vCPUs are emulated: it was booted on a host without KVM\n");
        for (unsigned i = 0; i < vm->disk_count; i++) {
            char target[PATH_MAX];
            if (mirror_is_unfinished(vm->disks[i], target))
                escape_printf("warning  the move of %s%s%s is unfinished and holds space; repeat "
                              "`lunvm disk move`, or add --abandon\n",
                              vm->disks[i], *target != '\0' ? " to " : "", target);
        }
        if (*notes.text != '\0')
            escape_printf("notes    %s\n", vm_notes_summarize(&notes));
        if (reason.length > 0)
            escape_printf("problem  %s: %s\n", status, reason.bytes);
        return TOOL_EXIT_OK;
    }
    struct json_object *json = vm_describe(vm);
    json_add_number(json, "memory_bytes", vm_memory_bytes(vm));
    json_object_object_add(json, "disk_capacity_bytes", tool_disk_capacities(vm));
    json_add_text(json, "id", *vm->id != '\0' ? vm->id : NULL);
    json_add_text(json, "directory", vm->directory);
    json_add_text(json, "state", state.bytes);
    json_add_text(json, "status", status);
    json_add_text(json, "reason", reason.length > 0 ? reason.bytes : NULL);
    json_add_text(json, "node", runner.is_running ? runner.node : NULL);
    json_add_text(json, "notes", notes.text);
    json_add_text(json, "revision", revision_of_settings(vm).digits);
    json_add_text(json, "notes_revision", revision_of_text(notes.text).digits);
    vm_labels_describe(&labels, json);
    standby_status_summarize(vm, json);
    tool_engine_add_lacks(json, vm);
    if (is_emulated)
        json_add_flag(json, "emulated", true);
    cli_json_print(json);
    json_object_put(json);
    return TOOL_EXIT_OK;
}

static int run_show(const struct cli_call *call)
{
    return tool_on_vm(call, show);
}

// --- command line --------------------------------------------------------------------------------

const struct cli_command tool_show_command = {
    .name = "show",
    .operands = "NAME",
    .summary = "Show the settings and the state of a VM",
    .examples = "lunvm show web\n",
    .options = {cli_json_options},
    .run = run_show,
};
