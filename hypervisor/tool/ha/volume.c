// SPDX-License-Identifier: Apache-2.0
// lunvm volume.
#include "base/text.h"
#include "hypervisor/operations/ha/volume_switch.h"
#include "hypervisor/tool/ha/ha_commands.h"

static int run(const struct cli_call *call, enum volume_way way)
{
    struct tool_options options;
    TEXT(why, TOOL_POWER_WHY_BYTES);
    int status = tool_parse(call, &options);
    if (status != CLI_CONTINUE)
        return status;
    return tool_conclude(
        volume_switch(call->operands[0], way, options.is_forced, &tool_remarks, &why),
        CODE_HOST_STEP, &why);
}

static int run_offline(const struct cli_call *call)
{
    return run(call, VOLUME_OFFLINE);
}

static int run_online(const struct cli_call *call)
{
    return run(call, VOLUME_ONLINE);
}

static int run_remove(const struct cli_call *call)
{
    return run(call, VOLUME_REMOVE);
}

// --- command line --------------------------------------------------------------------------------

static const struct cli_command offline_command = {
    .name = "offline",
    .operands = "MOUNT",
    .summary = "Unmount a volume on all hosts, as for fsck.lunfs",
    .notes = "Refused while a VM that uses it is running. All hosts must run 'lunvm host listen'.",
    .examples = "lunvm volume offline /vm\n",
    .options = {tool_outcome_options},
    .run = run_offline,
};

static const struct cli_command online_command = {
    .name = "online",
    .operands = "MOUNT",
    .summary = "Mount a volume on all hosts, from /etc/fstab",
    .examples = "lunvm volume online /vm\n",
    .options = {tool_outcome_options},
    .run = run_online,
};

static const struct cli_command remove_command = {
    .name = "remove",
    .operands = "MOUNT",
    .summary = "Unmount a volume on all hosts, and take it out of high availability",
    .notes = "Refused while a VM has files on it. The cluster's settings are moved to another "
             "volume first, and its other data is not changed.",
    .examples = "lunvm volume remove /old\n",
    .options = {CLI_OPTIONS({.name = "force",
                             .help = "Remove a volume that is offline although Pacemaker has VMs "
                                     "on it, or one that keeps settings"}),
                tool_outcome_options},
    .run = run_remove,
};

extern const struct cli_command tool_volume_empty_command;

const struct cli_command tool_volume_command = {
    .name = "volume",
    .summary = "Take a volume off all hosts, or bring it back",
    .subcommands = CLI_COMMANDS(&offline_command, &online_command, &tool_volume_empty_command,
                                &remove_command),
};
