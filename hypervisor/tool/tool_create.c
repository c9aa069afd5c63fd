// SPDX-License-Identifier: Apache-2.0
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sys/param.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/cleanup.h"
#include "base/cli/value.h"
#include "base/host/path_beneath.h"
#include "base/text.h"
#include "hypervisor/storage/disk_import.h"
#include "hypervisor/tool/tool.h"
#include "hypervisor/tool/tool_cloud_init.h"
#include "hypervisor/tool/tool_defaults.h"
#include "hypervisor/tool/tool_engine.h"
#include "hypervisor/tool/tool_firmware.h"
#include "hypervisor/vm/files/label_options.h"
#include "hypervisor/vm/machine_files.h"
#include "hypervisor/vm/nvram/uefi_files.h"
#include "hypervisor/vm/vm.h"
#include "hypervisor/vm/vm_drives.h"
#include "hypervisor/vm/vm_uuid.h"

struct making {
    bool imports;    // all disks; else only that of --image
    bool needs_uefi; // the first disk
    struct text *notes;
    tool_supply *supply; // may be NULL
    void *supply_context;
    struct tool_options options;
    struct cloud_init_wish cloud_init;
    struct vm vm;
    char disk_names[MACHINE_DISKS_MAX][PATH_MAX];
    char medium_names[MACHINE_CDROMS_MAX][PATH_MAX];
};

// So that every node has it; NULL stays so.
static bool take_in(const char *directory, const char **path, const char *name, struct text *why)
{
    if (*path != NULL && !machine_file_take_in(directory, *path, name, why))
        return false;
    *path = *path != NULL ? name : NULL;
    return true;
}

// The one that the first disk was made for, unless it is said.
static bool choose_firmware(struct vm *vm, struct text *why)
{
    struct boot_options *boot = &vm->machine.boot;
    if (boot->kernel != NULL || boot->firmware != NULL)
        return true;
    if (hardware_has_level(&vm->machine.hardware, 2)) {
        vm->machine.hardware.uefi = HARDWARE_UEFI_ON;
        return true;
    }
    boot->firmware = DISK_FIRMWARE_UEFI;
    if (access(boot->firmware, F_OK) == 0)
        return true;
    text_fail(why, CODE_PROGRAM_MISSING,
              "%s: the disk boots with UEFI, but %s is missing; install the package ovmf",
              vm->disks[0], boot->firmware);
    return false;
}

static bool take_in_firmware(const char *directory, struct machine_options *machine,
                             struct text *why)
{
    const char *named = machine->boot.firmware;
    if (machine->hardware.uefi == HARDWARE_UEFI_OFF)
        return take_in(directory, &machine->boot.firmware, "firmware", why);
    machine->boot.firmware = NULL;
    if (!uefi_files_provide(directory, &machine->hardware, named, why))
        return false;
    firmware_warn_of_certificates(&machine->hardware, &tool_remarks);
    return true;
}

static bool add_disk(struct making *making, bool imports, const char *partial, const char *wish,
                     struct text *why)
{
    char *name = making->disk_names[making->vm.disk_count];
    making->vm.disks[making->vm.disk_count++] = name;
    if (!imports)
        return machine_disk_make(partial, wish, name, why);
    struct disk_imported disk;
    const struct disk_import import = {
        .directory = partial,
        .format = making->options.from,
        .allowed = making->options.allowed,
        .is_template = !making->imports,
        .accepts_stale = making->imports && tool_is_given(&making->options, "allow-stale"),
        .notes = making->notes,
        .why = why,
    };
    if (!disk_import(&import, wish, &disk))
        return false;
    text_copy(name, PATH_MAX, disk.name);
    if (making->vm.disk_count == 1)
        making->needs_uefi = disk.needs_uefi;
    return true;
}

static bool grow_image(const struct making *making, const char *partial, struct text *why)
{
    const char *size = cli_value(making->options.call, "image-size");
    TEXT(path, VM_PATH_BYTES);
    text_add(&path, "%s/%s", partial, making->disk_names[0]);
    return size == NULL || tool_grow_file(path.bytes, size, why);
}

static bool add_medium(struct making *making, unsigned drive, const char *partial, struct text *why)
{
    struct machine_cdrom *cdrom = &making->vm.machine.cdroms[drive];
    const char *wish = cdrom->file;
    cdrom->file = wish != NULL ? making->medium_names[drive] : NULL;
    return wish == NULL || vm_medium_take_in(partial, wish, making->medium_names[drive], why);
}

// Before the directory has its name, so that no VM is ever seen without its declared ID.
static bool give_id(const struct making *making, const char *partial, struct text *why)
{
    const struct cli_call *call = making->options.call;
    struct persistent_id id;
    if (call->command != &tool_create_command || !cli_has(call, "declared-id"))
        return true;
    CLEANUP_CLOSE int folder = path_named_open(partial, O_RDONLY | O_DIRECTORY, 0);
    int result = folder >= 0 ? persistent_id_read(folder, &id) : folder;
    if (result == 0)
        result = persistent_id_parse(cli_value(call, "declared-id"), id.text)
                     ? persistent_id_give(folder, &id)
                     : -EINVAL;
    if (result != 0)
        text_fail(why, code_of_errno(result), "%s: cannot give the VM its ID: %s",
                  making->options.target, path_beneath_error_text(result));
    return result == 0;
}

static bool fill(void *context, const char *partial, struct text *why)
{
    struct making *making = context;
    struct vm *vm = &making->vm;
    struct boot_options *boot = &vm->machine.boot;
    vm->machine = making->options.machine;
    vm_uuid_complete(&vm->machine.hardware);
    vm->memory = making->options.memory;
    vm->on_disk_loss = (enum vm_loss)making->options.on_disk_loss;
    vm->on_host_shutdown = making->options.on_host_shutdown;
    if (path_named_mkdir(partial, 0755) != 0) {
        text_fail(why, code_of_errno(errno), "%s: %s", partial, strerror(errno));
        return false;
    }
    if (!give_id(making, partial, why) || !take_in(partial, &boot->kernel, "kernel", why) ||
        !take_in(partial, &boot->initrd, "initrd", why) || !add_medium(making, 0, partial, why) ||
        !add_medium(making, 1, partial, why))
        return false;
    if (making->supply != NULL && !making->supply(making->supply_context, partial, vm, why))
        return false;
    const char *image = making->options.image;
    if (image != NULL &&
        (!add_disk(making, true, partial, image, why) || !grow_image(making, partial, why)))
        return false;
    for (unsigned i = 0; i < making->options.disk_count; i++) {
        if (!add_disk(making, making->imports, partial, making->options.disks[i], why))
            return false;
    }
    if (!cloud_init_create(&making->cloud_init, vm, partial, making->options.target, why))
        return false;
    if (making->needs_uefi && !tool_is_given(&making->options, "uefi") && !choose_firmware(vm, why))
        return false;
    return take_in_firmware(partial, &vm->machine, why) && vm_save(vm, partial, why) &&
           label_options_begin(making->options.call, partial, why);
}

// With disk files alone on the command line, the user has not chosen the name.
static void say_imported(const char *directory)
{
    static struct vm vm;
    TEXT(ignored, 1);
    if (vm_find(&vm, directory, &ignored))
        tool_say("Imported VM %s in %s.", vm.name, vm.directory);
}

static void say_notes(const char *lines)
{
    while (*lines != '\0') {
        size_t length = strcspn(lines, "\n");
        tool_say_note(lines, length);
        lines += length + (lines[length] != '\0');
    }
}

static void advise_on_drivers(const struct machine_options *machine)
{
    if (hardware_is_ahci_disk(&machine->hardware, 0)) {
        tool_say("It boots from an AHCI disk. virtio is faster: once the guest has the drivers "
                 "(for Windows, virtio-win), switch with `lunvm set NAME --disk-bus virtio`.");
        return;
    }
    tool_say("It boots from a virtio disk. Most Linux guests have the driver; Windows needs "
             "virtio-win (viostor, NetKVM).");
    if (hardware_has_level(&machine->hardware, 2))
        tool_say("For a guest without virtio drivers, run `lunvm set NAME --disk-bus ahci`, and "
                 "attach a NIC with model=e1000.");
}

// Before the image is copied, which can take minutes.
static bool check_image_size(const struct tool_options *options, struct text *why)
{
    static const struct value_rule rule = {.name = "--image-size", .example = "40G"};
    const char *size = cli_value(options->call, "image-size");
    uint64_t bytes;
    if (size != NULL && options->image == NULL)
        text_fail(why, CODE_SETTING, "--image-size needs --image; --disk SIZE adds an empty disk");
    return size == NULL ||
           (options->image != NULL && value_parse_new_size(size, &rule, 0, &bytes, why));
}

// Installers, UEFI's menus and the guests of other hypervisors may say nothing on a serial port.
static void choose_display(struct tool_options *options, bool imports)
{
    struct hardware *hardware = &options->machine.hardware;
    if (!tool_is_given(options, "display") && hardware_has_level(hardware, 2) &&
        (imports || options->machine.cdroms[0].is_present || hardware->uefi != HARDWARE_UEFI_OFF))
        hardware->display = HARDWARE_DISPLAY_VGA;
}

// With the usual default, Debian's installer begins with a warning and drops its translations.
void tool_choose_memory(struct tool_options *options)
{
    if (options->machine.cdroms[0].is_present && !tool_is_given(options, "memory") &&
        !tool_is_given(options, "memory-max"))
        options->machine.memory_bytes = MAX(options->machine.memory_bytes, UINT64_C(2) << 30);
}

static int make(const struct cli_call *call, bool imports)
{
    static struct making making;
    TEXT(notes, 2 * PATH_MAX);
    making.imports = imports;
    making.notes = &notes;
    int status = tool_parse(call, &making.options);
    if (status >= 0)
        return status;
    TEXT(why, PATH_MAX + VALUE_WHY_BYTES);
    if (!tool_engine_choose(&making.options, false, &notes, &why))
        return why.code == CODE_SETTING ? tool_refuse("%s", why.bytes)
                                        : tool_fail_why(CODE_FILE, &why);
    choose_display(&making.options, imports);
    tool_choose_memory(&making.options);
    if ((status = tool_check_start(&making.options)) != 0)
        return status;
    if (!check_image_size(&making.options, &why) || !label_options_check(call, &why) ||
        !tool_cloud_init_parse(&making.cloud_init, call, &why))
        return tool_refuse("%s", why.bytes);
    if (!machine_directory_check_unreserved(making.options.target, &why))
        status = tool_fail_why(CODE_EXISTS, &why);
    else if (cli_has(call, "dry-run"))
        tool_defaults_show(&making.options);
    else
        status = tool_make_machine(making.options.target, fill, &making);
    cloud_init_release(&making.cloud_init);
    if (status == TOOL_EXIT_OK && imports)
        say_imported(making.options.target);
    if (status == TOOL_EXIT_OK)
        say_notes(notes.bytes);
    if (status == TOOL_EXIT_OK && imports)
        advise_on_drivers(&making.vm.machine);
    return status;
}

static int run_create(const struct cli_call *call)
{
    return make(call, false);
}

int tool_import_disks(const struct cli_call *call)
{
    return make(call, true);
}

int tool_create_supplied(const struct tool_options *options, tool_supply *supply, void *context)
{
    static struct making making;
    memset(&making, 0, sizeof(making)); // the VMs of a vApp are made by one process
    making.options = *options;
    making.supply = supply;
    making.supply_context = context;
    return tool_make_machine(options->target, fill, &making);
}

// --- command line --------------------------------------------------------------------------------

static const struct cli_option create_options[] = {
    {.name = "image",
     .value = "FILE",
     .id = TOOL_OPTION_IMAGE,
     .help = "Use a copy of this image as the first disk, in any format that import accepts"},
    {.name = "image-size",
     .value = "SIZE",
     .help = "Grow that copy to this size, or by +SIZE (default: the image's size)"},
    {.name = "dry-run",
     .help = "Check the options, show the settings that result, and create no VM"},
    {.name = "declared-id",
     .value = "UUID",
     .help = "For lunvm declare, which has checked it",
     .is_hidden = true},
    {0},
};

const struct cli_command tool_create_command = {
    .name = "create",
    .operands = "NEW",
    .summary = "Create a VM",
    .notes = "The VM's description, kernel and new disks are stored in its directory. A VM can "
             "have up to 16 disks and 8 NICs.",
    .examples = "lunvm create web --kernel /boot/vmlinuz-$(uname -r) --disk 40G --net tap0\n"
                "lunvm create test --image debian-12-nocloud-amd64.qcow2 --memory 4G\n"
                "lunvm create db --image debian-12-genericcloud-amd64.qcow2 --image-size 40G \\\n"
                "    --net tap0 --user admin --ssh-key ~/.ssh/id_ed25519.pub\n",
    .options = {tool_hardware_options, tool_setting_options, tool_new_disk_options, create_options,
                tool_import_options, tool_nic_options, tool_policy_options, tool_cloud_init_options,
                label_options, tool_outcome_options},
    .run = run_create,
};
