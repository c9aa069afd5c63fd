// SPDX-License-Identifier: Apache-2.0
// The subcommands that add and remove disks and NICs.
#include <string.h>

#include "base/check.h"
#include "base/cleanup.h"
#include "base/memory.h"
#include "base/text.h"
#include "hypervisor/operations/devices/attach.h"
#include "hypervisor/tool/tool.h"

static struct attach_wish wish_of(const struct tool_options *options)
{
    struct attach_wish wish = {.disk_count = options->disk_count,
                               .card_count = options->machine.card_count,
                               .has_bus = tool_is_given(options, "disk-bus"),
                               .bus = hardware_disk_bus(&options->machine.hardware, 0),
                               .is_forced = options->is_forced};
    memcpy(wish.disks, options->disks, sizeof(wish.disks));
    memcpy(wish.cards, options->machine.cards, sizeof(wish.cards));
    return wish;
}

static int attach(struct vm *vm, const struct tool_options *options)
{
    const struct attach_wish wish = wish_of(options);
    TEXT(why, 2 * PATH_MAX + 300);
    if (wish.has_bus &&
        (wish.disk_count == 0 || strchr(cli_value(options->call, "disk-bus"), ',') != NULL))
        return tool_refuse("--disk-bus is one bus here, and applies to the disks of --disk");
    return tool_conclude(attach_run(vm, &wish, &tool_remarks, &why), CODE_CHANGE, &why);
}

static int detach(struct vm *vm, const struct tool_options *options)
{
    const struct attach_wish wish = wish_of(options);
    TEXT(why, 2 * PATH_MAX + 300);
    return tool_conclude(detach_run(vm, &wish, &tool_remarks, &why), CODE_CHANGE, &why);
}

static int run_attach(const struct cli_call *call)
{
    return tool_on_vm(call, attach);
}

static int run_detach(const struct cli_call *call)
{
    return tool_on_vm(call, detach);
}

// The second operand counts as the value of --disk or --net, whose ID the command has.
static int run_on_device(const struct cli_call *call,
                         int (*work)(struct vm *vm, const struct tool_options *options))
{
    const struct cli_option option = {.name = "", .id = call->command->id};
    CLEANUP_FREE char *device = strdup(call->operands[1]); // the event needs the operand uncut
    CLEANUP_FREE struct cli_given *given =
        memory_resize(NULL, (size_t)call->given_count + 1, sizeof(*given));
    struct cli_call spelled = *call;
    CHECK(device != NULL);
    for (int i = 0; i < call->given_count; i++)
        given[i] = call->given[i];
    given[spelled.given_count++] = (struct cli_given){&option, device};
    spelled.given = given;
    return tool_on_vm(&spelled, work);
}

static int run_attach_device(const struct cli_call *call)
{
    return run_on_device(call, attach);
}

static int run_detach_device(const struct cli_call *call)
{
    return run_on_device(call, detach);
}

// --- command line --------------------------------------------------------------------------------

static const struct cli_option attach_options[] = {
    {.name = "disk-bus",
     .value = "virtio|ahci|virtio-scsi|pvscsi|lsi|lsi-sas|nvme",
     .help =
         "Bus of the disks; ahci needs a stopped VM (default: the last of the VM's --disk-bus)"},
    {0},
};

const struct cli_command tool_attach_command = {
    .name = "attach",
    .operands = "NAME",
    .summary = "Add disks and NICs to a VM, also while it runs",
    .notes = "A VM can have up to 16 disks and 8 NICs.",
    .options = {tool_new_disk_options, attach_options, tool_nic_options, tool_outcome_options},
    .run = run_attach,
};

static const struct cli_option detach_options[] = {
    {.name = "disk",
     .value = "FILE",
     .id = TOOL_OPTION_DISK,
     .repeats = true,
     .help = "Remove this disk and keep its file"},
    {.name = "net",
     .value = "NIC",
     .id = TOOL_OPTION_NET,
     .repeats = true,
     .help = "Remove the NIC with this MAC address, bridge or tap device"},
    {0},
};

static const struct cli_option force_options[] = {
    {.name = "force", .help = "Do not ask a running guest to release the devices first"},
    {0},
};

const struct cli_command tool_detach_command = {
    .name = "detach",
    .operands = "NAME",
    .summary = "Remove disks and NICs from a VM, also while it runs",
    .notes = "A running guest has 30 seconds to release the devices. Unmount its file systems on "
             "them first, or it loses unwritten data.",
    .options = {detach_options, force_options, tool_outcome_options},
    .run = run_detach,
};

const struct cli_command tool_disk_add_command = {
    .name = "add",
    .operands = "NAME SIZE|FILE",
    .summary = "Add a disk to a VM, also while it runs",
    .notes = "It is a new thin disk of that size, or an existing raw, VHD or VHDX file.",
    .examples = "lunvm disk add web 100G\n",
    .options = {attach_options, tool_outcome_options},
    .run = run_attach_device,
    .id = TOOL_OPTION_DISK,
};

const struct cli_command tool_disk_detach_command = {
    .name = "detach",
    .operands = "NAME DISK",
    .summary = "Take a disk out of a VM and keep its file, also while the VM runs",
    .notes = "A running guest has 30 seconds to release the disk. Unmount its file systems first, "
             "or it loses unwritten data.",
    .examples = "lunvm disk detach web disk1.raw\n",
    .options = {force_options, tool_outcome_options},
    .run = run_detach_device,
    .id = TOOL_OPTION_DISK,
};

const struct cli_command tool_nic_add_command = {
    .name = "add",
    .operands = "NAME NETWORK",
    .summary = "Add a NIC to a VM, also while it runs",
    .notes = "NETWORK is bridge=BRIDGE[,vlan=N], user, or a tap device, with any settings of "
             "'lunvm create --net'.",
    .examples = "lunvm nic add web bridge=br0,vlan=20\n",
    .options = {tool_outcome_options},
    .run = run_attach_device,
    .id = TOOL_OPTION_NET,
};

const struct cli_command tool_nic_remove_command = {
    .name = "remove",
    .operands = "NAME NIC",
    .summary = "Remove a NIC from a VM, also while it runs",
    .notes = "NIC is a MAC address, or the bridge or tap device of exactly one NIC.",
    .examples = "lunvm nic remove web br0\n",
    .options = {force_options, tool_outcome_options},
    .run = run_detach_device,
    .id = TOOL_OPTION_NET,
};
