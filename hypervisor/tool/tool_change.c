// SPDX-License-Identifier: Apache-2.0
// lunvm set. A stopped VM is locked and changed. One that runs or is saved keeps its hardware: with
// --allow-pending the options change the description of its next boot, and the difference is
// stored.
#include <string.h>
#include <strings.h>

#include "base/cleanup.h"
#include "base/json.h"
#include "base/text.h"
#include "hypervisor/link/control_call.h"
#include "hypervisor/link/vm_presence.h"
#include "hypervisor/manage/tolerance/standby.h"
#include "hypervisor/operations/boot/pending.h"
#include "hypervisor/operations/change.h"
#include "hypervisor/tool/tool.h"
#include "hypervisor/tool/tool_cloud_init.h"
#include "hypervisor/tool/tool_engine.h"
#include "hypervisor/tool/tool_firmware.h"
#include "hypervisor/tool/tool_revision.h"
#include "hypervisor/vm/files/vm_changes.h"
#include "hypervisor/vm/files/vm_pending.h"
#include "hypervisor/vm/hardware/pci_places.h"
#include "hypervisor/vm/machine_files.h"
#include "hypervisor/vm/nvram/uefi_files.h"
#include "hypervisor/vm/vm.h"
#include "hypervisor/vm/vm_access.h"
#include "hypervisor/vm/vm_check.h"
#include "hypervisor/vm/vm_drives.h"
#include "hypervisor/vm/vm_labels.h"
#include "hypervisor/vm/vm_settings.h"
#include "hypervisor/vm/vm_uuid.h"

enum { WHY_BYTES = 2 * PATH_MAX };

// --- from the options to a description -----------------------------------------------------------

static bool alter_memory(struct vm *vm, const struct tool_options *options, struct text *why)
{
    const struct machine_options *wanted = &options->machine;
    struct machine_options *machine = &vm->machine;
    struct vm_memory_sizes before = vm_memory_sizes_of(machine, &vm->memory);
    if (tool_is_given(options, "memory")) {
        machine->memory_bytes = wanted->memory_bytes;
        vm->memory.added_bytes = 0;
    }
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
    if (tool_is_given(options, "kernel")) // for the check; take_boot_files copies it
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

int tool_change_alter(struct vm *vm, const struct tool_options *options)
{
    const struct hardware before = vm->machine.hardware;
    struct machine_options *machine = &vm->machine;
    TEXT(why, WHY_BYTES);
    if (!alter_memory(vm, options, &why) || !alter_hardware(vm, options, &why))
        return tool_refuse("%s", why.bytes);
    if (!tool_engine_change(vm, options->call, &before, &why))
        return tool_fail_why(CODE_CHANGE, &why);
    if (!vm_check_hardware(machine, &why) || !tool_engine_check(machine, &why))
        return tool_refuse("%s", why.bytes);
    if (tool_is_given(options, "vsock"))
        machine->vsock_cid = options->machine.vsock_cid;
    if (tool_is_given(options, "append"))
        machine->boot.command_line = options->machine.boot.command_line;
    if (tool_is_given(options, "on-disk-loss"))
        vm->on_disk_loss = (enum vm_loss)options->on_disk_loss;
    if (tool_is_given(options, "on-host-shutdown"))
        vm->on_host_shutdown = options->on_host_shutdown;
    if (tool_is_given(options, "initrd") && machine->boot.kernel == NULL)
        return tool_fail(CODE_SETTING, "%s: an initrd needs a kernel, and this VM has none",
                         vm->name);
    return TOOL_EXIT_OK;
}

// `present` is NULL, or the VM as it runs, whose files must stay.
static bool take_boot_files(struct vm *vm, const struct vm *present,
                            const struct tool_options *options, struct text *why)
{
    const struct boot_options *wanted = &options->machine.boot;
    struct boot_options *boot = &vm->machine.boot;
    const struct {
        const char *member, *from, **name;
    } files[] = {
        {"kernel", wanted->kernel, &boot->kernel},
        {"firmware", vm->machine.hardware.uefi == HARDWARE_UEFI_OFF ? wanted->firmware : NULL,
         &boot->firmware},
        {"initrd", wanted->initrd, &boot->initrd},
    };
    for (size_t i = 0; i < sizeof(files) / sizeof(files[0]); i++) {
        const char *name =
            present != NULL ? vm_pending_name_file(present, files[i].member) : files[i].member;
        if (files[i].from == NULL)
            continue;
        if (!machine_file_take_in(vm->directory, files[i].from, name, why))
            return false;
        *files[i].name = name;
    }
    return true;
}

static bool insert_media(struct vm *vm, const struct tool_options *options, struct text *why)
{
    for (unsigned i = 0; i < MACHINE_CDROMS_MAX; i++) {
        if (tool_is_given(options, vm_cdrom_names[i]) &&
            !tool_insert_medium(vm, i, options->machine.cdroms[i].file, why))
            return false;
    }
    return true;
}

// --- what is given -------------------------------------------------------------------------------

static bool is_setting(const struct cli_option *option)
{
    return option->id != TOOL_OPTION_OUTCOME && option->id != TOOL_OPTION_IF_REVISION &&
           option->id != TOOL_OPTION_ALLOW_PENDING && option->id != TOOL_OPTION_CANCEL_PENDING;
}

static bool is_limit(const struct cli_option *option)
{
    const struct vm_setting *setting = vm_setting_of_option(option->name);
    return setting != NULL && vm_change_is_live(setting->member) &&
           strcmp(option->name, "disk-shares") != 0;
}

static int count_given(const struct cli_call *call, bool (*counts)(const struct cli_option *option))
{
    int count = 0;
    for (int i = 0; i < call->given_count; i++)
        count += counts(call->given[i].option);
    return count;
}

// Whether a running VM takes all of it without --allow-pending.
static bool is_all_live(const struct vm *vm, const struct cli_call *call)
{
    for (int i = 0; i < call->given_count; i++) {
        const struct cli_option *option = call->given[i].option;
        if (is_setting(option) && option->id != TOOL_OPTION_ON_HOST_SHUTDOWN &&
            strcmp(option->name, "disk-shares") != 0 && !is_limit(option) &&
            (strcmp(option->name, "vcpus") != 0 || vm->machine.hardware.vcpus_max == 0))
            return false;
    }
    return count_given(call, is_setting) > 0 || cli_has(call, "cancel-pending");
}

static bool withdraw(struct vm *vm, const struct cli_call *call, struct text *why)
{
    CLEANUP_JSON struct json_object *pending = json_object_get(vm->pending);
    for (int i = 0; i < call->given_count; i++) {
        TEXT(names, PATH_MAX);
        text_add(&names, "%s", call->given[i].value ?: "");
        for (char *rest = names.bytes;
             call->given[i].option->id == TOOL_OPTION_CANCEL_PENDING && rest != NULL;) {
            const char *name = strsep(&rest, ",");
            static struct vm trial; // one change may take another with it, or be named twice
            trial.pending = json_object_get(pending);
            bool is_pending = vm_pending_withdraw(&trial, name);
            vm_pending_replace(&trial, NULL);
            if (!is_pending && strcasecmp(name, "all") != 0) {
                text_fail(why, CODE_SETTING,
                          "%s: no change of '%.60s' is pending; `lunvm show` lists them", vm->name,
                          name);
                return false;
            }
            if (is_pending)
                vm_pending_withdraw(vm, name);
            else
                vm_pending_replace(vm, NULL);
        }
    }
    return true;
}

static bool load_next(struct vm *next, const struct vm *vm, struct text *why)
{
    TEXT(problem, WHY_BYTES);
    bool is_loaded = vm_pending_next(next, vm, &problem);
    if (!is_loaded)
        text_fail(why, CODE_DESCRIPTION,
                  "%s: its pending changes are invalid: %s; withdraw them with --cancel-pending",
                  vm->name, problem.bytes);
    return is_loaded;
}

// --- a VM that keeps its hardware ----------------------------------------------------------------

// The medium of a drive that stays is changed at once.
static bool keeps_drive(const struct vm *vm, const struct tool_options *options, unsigned drive)
{
    return tool_is_given(options, vm_cdrom_names[drive]) &&
           options->machine.cdroms[drive].is_present && vm->machine.cdroms[drive].is_present;
}

// A grant lasts only while the description has the path or device (vm_access.h).
static bool check_grants(const struct vm *vm, const struct vm *next, struct text *why)
{
    CLEANUP_JSON struct json_object *changes = vm_changes_between(vm, next, false);
    if (!vm->origin.is_user_writable ||
        (*json_text(changes, "passthrough") == '\0' && *json_text(changes, "cdrom") != '/' &&
         *json_text(changes, "second_cdrom") != '/'))
        return true;
    text_fail(why, CODE_PERMISSION,
              "%s: a user can change this VM's description, so a device or a CD image outside its "
              "directory cannot be pending; stop the VM first",
              vm->name);
    return false;
}

static bool postpone_firmware(struct vm *next, const struct tool_options *options, struct text *why)
{
    const struct firmware_wish wish = tool_firmware_wish_of(options);
    const struct hardware *hardware = &next->machine.hardware;
    bool has_code = wish.code != NULL && hardware->uefi != HARDWARE_UEFI_OFF;
    const struct {
        const char *member;
        bool is_wanted;
    } actions[] = {{PENDING_UEFI_CODE, has_code},
                   {PENDING_RESET_UEFI, wish.resets_uefi},
                   {PENDING_RESET_TPM, wish.resets_tpm},
                   {PENDING_CERTIFICATES, wish.updates_certificates}};
    if (!firmware_check(next, wish, why) ||
        (has_code &&
         (uefi_choose_code(hardware, wish.code, why) == NULL ||
          !machine_file_take_in(next->directory, wish.code, VM_PENDING_UEFI_CODE, why))))
        return false;
    for (size_t i = 0; i < sizeof(actions) / sizeof(actions[0]); i++) {
        if (actions[i].is_wanted)
            vm_pending_set(next, actions[i].member, json_object_new_boolean(true));
    }
    return true;
}

// Copies the files that the next boot needs, and adds its actions.
static bool postpone(struct vm *next, const struct vm *vm, const struct tool_options *options,
                     const struct cloud_init_wish *cloud_init, struct text *why)
{
    for (unsigned i = 0; i < MACHINE_CDROMS_MAX; i++) {
        if (keeps_drive(vm, options, i))
            next->machine.cdroms[i].file = vm->machine.cdroms[i].file;
        else if (tool_is_given(options, vm_cdrom_names[i]) &&
                 !tool_insert_medium(next, i, options->machine.cdroms[i].file, why))
            return false;
    }
    return check_grants(vm, next, why) && cloud_init_postpone(cloud_init, next, why) &&
           postpone_firmware(next, options, why) && take_boot_files(next, vm, options, why);
}

// The next boot must not end the fault tolerance unnoticed.
static bool suits_standby(const struct vm *vm, const struct vm *next,
                          const struct tool_options *options, struct text *why)
{
    TEXT(obstacle, WHY_BYTES);
    if ((keeps_drive(vm, options, 0) || keeps_drive(vm, options, 1)) &&
        !standby_check_none(vm, "change a CD", why))
        return false;
    if (count_given(options->call, is_setting) == 0 || standby_check_vm(next, &obstacle))
        return true;
    text_fail(why, CODE_HAS_STANDBY,
              "%s could have no standby after its next boot: %s; run `lunvm ft disable` first",
              vm->name, obstacle.bytes);
    return false;
}

// `changed` becomes `vm` with what applies at once, and with the rest pending.
static int work_out(struct vm *changed, const struct vm *vm, bool is_running,
                    const struct tool_options *options, const struct cloud_init_wish *cloud_init)
{
    static struct vm next;
    TEXT(why, WHY_BYTES);
    if (!withdraw(changed, options->call, &why) || !load_next(&next, changed, &why))
        return tool_fail_why(CODE_CHANGE, &why);
    const struct hardware before = next.machine.hardware;
    TEXT(ignored, 1);
    bool has_standby = is_running && !standby_check_none(vm, "change", &ignored);
    bool may_add_memory = is_running && !has_standby && tool_is_given(options, "memory");
    int status = tool_change_alter(&next, options);
    if (status == TOOL_EXIT_OK && ((has_standby && !suits_standby(vm, &next, options, &why)) ||
                                   !postpone(&next, vm, options, cloud_init, &why) ||
                                   !vm_pending_aim_at(changed, &next, may_add_memory, &why)))
        status = tool_fail_why(CODE_CHANGE, &why);
    if (status == TOOL_EXIT_OK) {
        tool_engine_say_change(&next, &before, true);
        if (tool_is_given(options, "uefi") || tool_is_given(options, "disk-bus"))
            firmware_warn_of_bus(&next, &tool_remarks);
    }
    vm_unload(&next);
    return status;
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

static void report_memory(const struct vm *changed)
{
    uint64_t lacking = change_await_memory(changed);
    TEXT(size, 32);
    text_add_size(&size, lacking);
    if (lacking != 0)
        tool_warn("warning: the guest of %s has not taken %s of the added memory yet. It needs the "
                  "driver for virtio-mem, and may leave up to 2 GiB below --memory-max unused. It "
                  "gets all of the memory at its next boot",
                  changed->name, size.bytes);
}

// vCPUs and media have commands of their own. vCPUs that cannot be added stay pending.
static int change_devices(struct vm *changed, const struct tool_options *options)
{
    const struct machine_options *machine = &changed->machine;
    unsigned count = options->machine.vcpu_count;
    int status = TOOL_EXIT_OK;
    TEXT(why, WHY_BYTES);
    if (tool_is_given(options, "vcpus") && count > machine->vcpu_count &&
        count <= machine->hardware.vcpus_max)
        status = tell_supervisor(changed, "set-vcpus", "count", json_object_new_int64(count));
    for (unsigned i = 0; i < MACHINE_CDROMS_MAX && status == TOOL_EXIT_OK; i++) {
        if (keeps_drive(changed, options, i) &&
            !tool_change_medium(changed, i, options->machine.cdroms[i].file, &why))
            status = tool_fail_why(CODE_CHANGE, &why);
    }
    return status;
}

static int store_running(const struct vm *vm, const struct vm *changed)
{
    TEXT(warning, WHY_BYTES);
    TEXT(why, WHY_BYTES);
    if (!change_running(vm, changed, &warning, &why))
        return tool_fail_why(CODE_CHANGE, &why);
    if (warning.length > 0)
        tool_warn("warning: %s: %s", vm->name, warning.bytes);
    if (changed->memory.added_bytes != vm->memory.added_bytes)
        report_memory(changed);
    return TOOL_EXIT_OK;
}

static int store_resting(struct vm *changed, const struct tool_options *options)
{
    TEXT(why, WHY_BYTES);
    bool is_done = true;
    for (unsigned i = 0; i < MACHINE_CDROMS_MAX && is_done; i++)
        is_done = !keeps_drive(changed, options, i) ||
                  tool_insert_medium(changed, i, options->machine.cdroms[i].file, &why);
    return is_done && vm_save(changed, changed->directory, &why) ? TOOL_EXIT_OK
                                                                 : tool_fail_why(CODE_CHANGE, &why);
}

// Goes by what is stored now, so it also cleans up after a failure.
static void finish(const struct vm *vm, int status)
{
    static struct vm stored;
    TEXT(ignored, 1); // the change has had its result
    if (!vm_load(&stored, vm->directory, &ignored))
        return;
    vm_pending_remove_files(&stored);
    if (status == TOOL_EXIT_OK) {
        pending_note(&stored, "Pending until the next boot: ", &tool_remarks);
        tool_outcome_add("pending_settings", vm_pending_list(&stored));
    }
    vm_unload(&stored);
}

static int set_pending(const struct vm *vm, bool is_running, const struct tool_options *options,
                       const struct cloud_init_wish *cloud_init)
{
    static struct vm changed;
    TEXT(why, WHY_BYTES);
    if (!vm_derive(&changed, vm, vm_describe(vm), &why))
        return tool_fail_why(CODE_CHANGE, &why);
    const struct boot_options *boot = &options->machine.boot;
    bool has_files = boot->kernel != NULL || boot->initrd != NULL || boot->firmware != NULL ||
                     cloud_init->changes_data;
    if (has_files)
        vm_pending_handle_copies(vm, PENDING_COPIES_KEEP);
    int status = work_out(&changed, vm, is_running, options, cloud_init);
    if (status == TOOL_EXIT_OK)
        status = is_running ? store_running(vm, &changed) : store_resting(&changed, options);
    if (has_files)
        vm_pending_handle_copies(vm, status == TOOL_EXIT_OK ? PENDING_COPIES_DROP
                                                            : PENDING_COPIES_RESTORE);
    if (status == TOOL_EXIT_OK && is_running)
        status = change_devices(&changed, options);
    vm_unload(&changed);
    finish(vm, status);
    return status;
}

// The lock puts commands in a row, so that each builds on what the last one has left pending.
static int set_running(struct vm *vm, const struct tool_options *options,
                       const struct cloud_init_wish *cloud_init)
{
    const struct cli_call *call = options->call;
    CLEANUP_CLOSE int lock = -1;
    TEXT(why, WHY_BYTES);
    if (!revision_lock(call, vm, &lock, &why) || !revision_check_stored(call, vm, &why))
        return tool_fail_why(CODE_CHANGE, &why);
    int status = cli_has(call, "vcpus") && !cli_has(call, "allow-pending")
                     ? tell_supervisor(vm, "set-vcpus", "count",
                                       json_object_new_int64(options->machine.vcpu_count))
                     : TOOL_EXIT_OK;
    if (status != TOOL_EXIT_OK)
        return status;
    return vm_reload(vm, &why) ? set_pending(vm, true, options, cloud_init)
                               : tool_fail_why(CODE_CHANGE, &why);
}

// --- a stopped VM --------------------------------------------------------------------------------

static int try_options(const struct vm *vm, const struct tool_options *options)
{
    static struct vm next;
    TEXT(why, WHY_BYTES);
    if (!load_next(&next, vm, &why))
        return tool_fail_why(CODE_CHANGE, &why);
    int status = tool_change_alter(&next, options);
    vm_unload(&next);
    return status;
}

// A saved VM keeps what is pending, but for the settings that are given. Any other takes it first,
// unless the options are going to be refused.
static int begin_with_pending(struct vm *vm, const struct tool_options *options)
{
    static struct vm next;
    const struct cli_call *call = options->call;
    TEXT(why, WHY_BYTES);
    if (!withdraw(vm, call, &why))
        return tool_fail_why(CODE_CHANGE, &why);
    if (vm_is_saved(vm) || !vm_pending_is_due(vm)) {
        for (int i = 0; i < call->given_count; i++)
            vm_pending_withdraw(vm, call->given[i].option->name);
        return TOOL_EXIT_OK;
    }
    int status = try_options(vm, options);
    if (status != TOOL_EXIT_OK)
        return status;
    pending_note(vm, "Applying what was pending: ", &tool_remarks);
    bool is_done = load_next(&next, vm, &why);
    if (is_done) {
        is_done = pending_carry_out(&next, &tool_remarks, &why);
        vm_unload(&next);
    }
    return is_done && vm_reload(vm, &why) ? TOOL_EXIT_OK : tool_fail_why(CODE_CHANGE, &why);
}

static int set_stopped(struct vm *vm, const struct tool_options *options,
                       const struct cloud_init_wish *cloud_init)
{
    TEXT(why, WHY_BYTES);
    int status = begin_with_pending(vm, options);
    if (status != TOOL_EXIT_OK)
        return status;
    const struct hardware before = vm->machine.hardware;
    status = tool_change_alter(vm, options);
    if (status != TOOL_EXIT_OK)
        return status;
    bool is_done = cloud_init_change(cloud_init, vm, &tool_remarks, &why) &&
                   (!tool_is_given(options, "passthrough") || vm_access_grant_devices(vm, &why)) &&
                   insert_media(vm, options, &why) && take_boot_files(vm, NULL, options, &why) &&
                   firmware_change(vm, tool_firmware_wish_of(options), &tool_remarks, &why) &&
                   vm_save(vm, vm->directory, &why);
    if (!is_done)
        return tool_fail_why(CODE_CHANGE, &why);
    vm_pending_remove_files(vm);
    cloud_init_finish(cloud_init, vm);
    firmware_warn_of_bus(vm, &tool_remarks);
    tool_engine_say_change(vm, &before, false);
    tool_warn_of_saved_state(vm);
    return TOOL_EXIT_OK;
}

static int set_resting(struct vm *vm, const struct tool_options *options,
                       const struct cloud_init_wish *cloud_init)
{
    const struct cli_call *call = options->call;
    TEXT(why, WHY_BYTES);
    if (!vm_presence_take_stopped(vm, &why)) {
        if (why.code == CODE_VM_RUNNING && tool_is_given(options, "vcpus"))
            text_add(&why,
                     "; only a VM with --engine qemu and --vcpus-max gets vCPUs while it runs");
        if (why.code == CODE_VM_RUNNING && !cli_has(call, "allow-pending"))
            text_add(&why,
                     "; with --allow-pending, what cannot change now waits for its next boot");
        return tool_fail_why(CODE_CHANGE, &why);
    }
    if (!revision_check_stored(call, vm, &why))
        return tool_fail_why(CODE_CHANGE, &why);
    bool only_withdraws = cli_has(call, "cancel-pending") && count_given(call, is_setting) == 0;
    if (only_withdraws ||
        (cli_has(call, "allow-pending") && (vm->pending != NULL || vm_is_saved(vm))))
        return set_pending(vm, false, options, cloud_init);
    return set_stopped(vm, options, cloud_init);
}

static int set(struct vm *vm, const struct tool_options *options)
{
    CLOUD_INIT_WISH(cloud_init);
    struct vm_runner runner;
    TEXT(why, WHY_BYTES);
    if (!tool_cloud_init_parse(&cloud_init, options->call, &why))
        return tool_refuse("%s", why.bytes);
    vm_find_runner(vm, &runner);
    bool is_live = runner.is_running &&
                   (cli_has(options->call, "allow-pending") || is_all_live(vm, options->call));
    int status =
        is_live ? set_running(vm, options, &cloud_init) : set_resting(vm, options, &cloud_init);
    cloud_init_release(&cloud_init);
    return status;
}

static int run_set(const struct cli_call *call)
{
    return tool_on_vm(call, set);
}

// --- command line --------------------------------------------------------------------------------

static const struct cli_option pending_options[] = {
    {.name = "allow-pending",
     .id = TOOL_OPTION_ALLOW_PENDING,
     .help =
         "Also change a running or saved VM: at once where possible, otherwise at its next boot",
     .details = "Memory is added at once up to --memory-max."},
    {.name = "cancel-pending",
     .value = "SETTING[,...]|all",
     .id = TOOL_OPTION_CANCEL_PENDING,
     .repeats = true,
     .help = "Withdraw a change that waits for the next boot, named as in 'lunvm show'"},
    {0},
};

const struct cli_command tool_set_command = {
    .name = "set",
    .operands = "NAME",
    .summary = "Change the settings of a VM",
    .notes = "Settings that are not given stay as they are; the defaults are those of a new VM. "
             "A running VM needs --allow-pending, except for the limits of CPU, disks and NICs, "
             "--on-host-shutdown, --disk-shares, and --vcpus up to --vcpus-max.",
    .examples = "lunvm set web --memory 4G --vcpus 4 --allow-pending\n"
                "lunvm set web --cancel-pending vcpus\n"
                "lunvm set web --cpu-limit 1.5 --nic-rate-limit 100Mbit\n",
    .options = {tool_hardware_options, tool_setting_options, tool_firmware_reset_options,
                tool_policy_options, tool_cloud_init_options, pending_options,
                tool_revision_options, tool_outcome_options},
    .run = run_set,
};
