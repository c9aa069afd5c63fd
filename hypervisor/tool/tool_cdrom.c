// SPDX-License-Identifier: Apache-2.0
// The option --cdrom, and `lunvm cdrom`, which also changes the medium of a running VM.
#include <strings.h>

#include "base/text.h"
#include "hypervisor/operations/devices/cdrom.h"
#include "hypervisor/tool/tool.h"

void tool_take_cdrom(struct machine_cdrom *cdrom, const char *value)
{
    cdrom->is_present = strcasecmp(value, "none") != 0;
    cdrom->file = cdrom->is_present && strcasecmp(value, "empty") != 0 ? value : NULL;
}

static int change(struct vm *vm, const struct tool_options *options)
{
    const struct cdrom_wish wish = {.drive = tool_is_given(options, "second"),
                                    .image = options->second,
                                    .is_forced = options->is_forced};
    TEXT(why, 2 * PATH_MAX + 300);
    if ((wish.image != NULL) == tool_is_given(options, "eject"))
        return tool_refuse("give either a CD image or --eject");
    return tool_conclude(cdrom_change(vm, &wish, &why), CODE_CHANGE, &why);
}

static int run_cdrom(const struct cli_call *call)
{
    return tool_on_vm(call, change);
}

static const struct cli_option cdrom_options[] = {
    {.name = "eject", .help = "Leave the drive empty"},
    {.name = "second", .help = "Use the drive of --second-cdrom"},
    {.name = "force", .help = "Change the medium even if the guest has locked the tray"},
    {0},
};

const struct cli_command tool_cdrom_command = {
    .name = "cdrom",
    .operands = "NAME [FILE]",
    .summary = "Insert or eject a CD image, also while the VM runs",
    .notes = "An image that is not on the VM's volume is copied into the VM's directory. A guest "
             "that has locked the tray is asked to open it, and has 5 seconds for that.",
    .examples = "lunvm cdrom web /vm/iso/debian-12.iso\n"
                "lunvm cdrom web --eject\n",
    .options = {cdrom_options, tool_outcome_options},
    .run = run_cdrom,
};
