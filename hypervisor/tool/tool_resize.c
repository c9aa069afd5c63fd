// SPDX-License-Identifier: Apache-2.0
// lunvm disk resize.

#include "base/text.h"
#include "hypervisor/operations/devices/resize.h"
#include "hypervisor/tool/tool.h"

static int resize(struct vm *vm, const struct tool_options *options)
{
    TEXT(why, PATH_MAX + 300);
    return tool_conclude(resize_disk(vm, options->second, options->third, &tool_remarks, &why),
                         CODE_STORAGE, &why);
}

static int run_resize(const struct cli_call *call)
{
    return tool_on_vm(call, resize);
}

// --- command line --------------------------------------------------------------------------------

const struct cli_command tool_resize_command = {
    .name = "resize",
    .operands = "NAME DISK SIZE",
    .summary = "Grow a disk of a VM, also while it runs",
    .notes = "DISK is the disk's file, or vda, vdb and so on if the VM is off or has one disk. "
             "SIZE is the new size, or +SIZE to add to it. "
             "VHD and VHDX disks can grow only while the VM is off. Partitions and file systems "
             "must be grown in the guest.",
    .examples = "lunvm disk resize web disk0.raw 80G\n"
                "lunvm disk resize web disk0.raw +20G\n",
    .options = {tool_outcome_options},
    .run = run_resize,
};
