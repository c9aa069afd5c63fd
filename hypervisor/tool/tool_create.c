// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/tool/tool_create.h"

#include <string.h>

#include "base/cli/value.h"
#include "base/json.h"
#include "base/text.h"
#include "fs/protocol/command_event.h"
#include "hypervisor/operations/change.h"
#include "hypervisor/storage/notes.h"
#include "hypervisor/tool/tool.h"
#include "hypervisor/tool/tool_cloud_init.h"
#include "hypervisor/tool/tool_defaults.h"
#include "hypervisor/tool/tool_labels.h"
#include "hypervisor/vm/machine_files.h"

void tool_create_tell_notes(const char *lines, const struct remarks *remarks)
{
    while (*lines != '\0') {
        size_t length = strcspn(lines, "\n");
        bool is_warning = strncmp(lines, NOTE_WARNING, strlen(NOTE_WARNING)) == 0;
        remark_tell(remarks, is_warning ? REMARK_NOTICE : REMARK_NOTE, CODE_NONE, "%.*s",
                    (int)length, lines);
        lines += length + (lines[length] != '\0');
    }
}

static void advise_on_drivers(const struct hardware *hardware)
{
    if (hardware_is_ahci_disk(hardware, 0)) {
        tool_say("It boots from an AHCI disk. virtio is faster: once the guest has the drivers "
                 "(for Windows, virtio-win), switch with `lunvm set NAME --disk-bus virtio`.");
        return;
    }
    tool_say("It boots from a virtio disk. Most Linux guests have the driver; Windows needs "
             "virtio-win (viostor, NetKVM).");
    if (hardware_has_level(hardware, 2))
        tool_say("For a guest without virtio drivers, run `lunvm set NAME --disk-bus ahci`, and "
                 "attach a NIC with model=e1000.");
}

// Installers, UEFI's menus and the guests of other hypervisors may say nothing on a serial port.
static void choose_display(struct tool_options *options, bool imports)
{
    struct hardware *hardware = &options->machine.hardware;
    if (!tool_is_given(options, "display") && hardware_has_level(hardware, 2) &&
        (imports || options->machine.cdroms[0].is_present || hardware->uefi != HARDWARE_UEFI_OFF))
        hardware->display = HARDWARE_DISPLAY_VGA;
}

struct chosen_settings tool_create_chosen(const struct cli_call *call)
{
    return (struct chosen_settings){.os = cli_value(call, "os"),
                                    .engine = cli_has(call, "engine"),
                                    .hyperv = cli_has(call, "hyperv"),
                                    .clock = cli_has(call, "clock"),
                                    .display = cli_has(call, "display"),
                                    .memory = cli_has(call, "memory"),
                                    .memory_max = cli_has(call, "memory-max")};
}

void tool_create_wish(const struct tool_options *options, struct create_wish *wish)
{
    wish->target = options->target;
    wish->machine = options->machine;
    wish->memory = options->memory;
    wish->on_disk_loss = (enum vm_loss)options->on_disk_loss;
    wish->on_host_shutdown = options->on_host_shutdown;
    wish->is_uefi_chosen = tool_is_given(options, "uefi");
    wish->image = options->image;
    wish->disks = options->disks;
    wish->disk_count = options->disk_count;
    wish->format = options->from;
    wish->allowed = options->allowed;
}

bool tool_create_prepare(struct tool_options *options, struct create_wish *wish, struct text *why)
{
    const struct cli_call *call = options->call;
    const struct chosen_settings chosen = tool_create_chosen(call);
    bool is_windows = false;
    if (!new_defaults_choose_engine(&options->machine, options->target, &chosen, &is_windows,
                                    wish->notes, why)) {
        why->code = why->code == CODE_SETTING ? CODE_USAGE : code_or(why, CODE_FILE);
        return false;
    }
    if (is_windows && call->command == &tool_create_command) // an import keeps what the guest had
        tool_defaults_suit_windows(options);
    choose_display(options, wish->imports);
    new_defaults_choose_memory(&options->machine, &chosen);
    tool_create_wish(options, wish);
    wish->image_size = cli_value(call, "image-size");
    wish->accepts_stale = wish->imports && cli_has(call, "allow-stale");
    if (!create_check(wish, why) || !tool_labels_parse(&wish->labels, call, why) ||
        !tool_cloud_init_parse(&wish->cloud_init, call, why))
        return change_refuse(why);
    return machine_directory_check_new(options->target, why);
}

void tool_create_report(const struct create_result *result, bool is_done)
{
    if (*result->directory != '\0')
        command_event_note_vm(result->directory);
    if (is_done)
        tool_outcome_add("vm_id", *result->id != '\0' ? json_object_new_string(result->id) : NULL);
}

static int create(const struct create_wish *wish, struct create_result *result)
{
    TEXT(why, PATH_MAX + 300);
    bool is_done = create_run(wish, result, &tool_remarks, &why);
    tool_create_report(result, is_done);
    return tool_conclude(is_done, CODE_FAILED, &why);
}

static int make(const struct cli_call *call, bool imports)
{
    struct tool_options options;
    struct create_result result = {.directory = ""};
    CREATE_WISH(wish);
    TEXT(notes, 2 * PATH_MAX);
    TEXT(why, PATH_MAX + VALUE_WHY_BYTES);
    int status = tool_parse(call, &options);
    if (status >= 0)
        return status;
    wish.imports = imports;
    wish.notes = &notes;
    if (!tool_create_prepare(&options, &wish, &why))
        return tool_conclude(false, CODE_EXISTS, &why);
    if (cli_has(call, "dry-run"))
        tool_defaults_show(&options);
    else if ((status = create(&wish, &result)) != TOOL_EXIT_OK)
        return status;
    // With disk files alone on the command line, the user has not chosen the name.
    if (imports && *result.directory != '\0')
        tool_say("Imported VM %s in %s.", basename(result.directory), result.directory);
    tool_create_tell_notes(notes.bytes, &tool_remarks);
    if (imports)
        advise_on_drivers(&result.hardware);
    return TOOL_EXIT_OK;
}

static int run_create(const struct cli_call *call)
{
    return make(call, false);
}

int tool_import_disks(const struct cli_call *call)
{
    return make(call, true);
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
