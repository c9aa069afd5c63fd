// SPDX-License-Identifier: Apache-2.0
// `lunvm disk move`.
#include "hypervisor/operations/moving/disk_move.h"
#include "hypervisor/tool/tool.h"

static int move_disks(struct vm *vm, const struct tool_options *options)
{
    struct disk_move_result result;
    const struct disk_move_wish wish = {.folder = options->second,
                                        .disks = options->disks,
                                        .disk_count = options->disk_count,
                                        .format = options->format,
                                        .is_forced = options->is_forced,
                                        .abandons = tool_is_given(options, "abandon")};
    TEXT(why, 3 * PATH_MAX);
    int status =
        tool_conclude(disk_move(vm, &wish, &result, &tool_remarks, &why), CODE_STORAGE, &why);
    if (result.has_left)
        tool_say_warning(
            "%s now has a disk outside its directory. Snapshots, backups and replication "
            "include it; deleting the VM leaves it.",
            vm->name);
    return status;
}

static int run_move_storage(const struct cli_call *call)
{
    return tool_on_vm(call, move_disks);
}

// --- command line --------------------------------------------------------------------------------

static const struct cli_option move_storage_options[] = {
    {.name = "disk",
     .value = "FILE",
     .id = TOOL_OPTION_DISK,
     .repeats = true,
     .help = "Move only this disk"},
    {.name = "format",
     .value = "raw|vhd|vhdx",
     .id = TOOL_OPTION_FORMAT,
     .help = "Convert the disks to this format (default: keep it)"},
    {.name = "force",
     .help = "Finish even if a busy guest must wait for more than 256 MiB to be copied"},
    {.name = "abandon", .help = "Remove what an interrupted run of the same command left behind"},
    {0},
};

const struct cli_command tool_move_storage_command = {
    .name = "move",
    .operands = "NAME TARGET",
    .summary = "Move the disks of a VM to a directory, also while it runs",
    .examples = "lunvm disk move web /fast/web\n"
                "lunvm disk move web /vm/vms/web --disk disk1.vhd --format raw\n",
    .options = {move_storage_options, tool_outcome_options},
    .run = run_move_storage,
};
