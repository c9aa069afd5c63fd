// SPDX-License-Identifier: Apache-2.0
// lunvm host maintenance.
#include "hypervisor/operations/ha/maintenance.h"
#include "base/host/stop_request.h"
#include "base/text.h"
#include "hypervisor/tool/tool_power.h"

static int run_enter(const struct cli_call *call)
{
    struct tool_options options;
    TEXT(why, TOOL_POWER_WHY_BYTES);
    int status = tool_parse(call, &options);
    if (status != CLI_CONTINUE)
        return status;
    struct stop_request stop;
    const struct migration migration = tool_migration(&options, &stop);
    return tool_conclude(maintenance_enter(options.target, &migration, &why), CODE_HOST_STEP, &why);
}

static int run_leave(const struct cli_call *call)
{
    struct tool_options options;
    TEXT(why, TOOL_POWER_WHY_BYTES);
    int status = tool_parse(call, &options);
    if (status != CLI_CONTINUE)
        return status;
    return tool_conclude(maintenance_leave(options.target, &tool_remarks, &why), CODE_HOST_STEP,
                         &why);
}

// --- command line --------------------------------------------------------------------------------

static const struct cli_command enter_command = {
    .name = "enter",
    .operands = "HOST",
    .summary = "Live-migrate all VMs off a host, and keep it empty",
    .notes = "The mode lasts across reboots. No VM is stopped: one that cannot be migrated keeps "
             "running, and the command fails. Standbys move to other hosts first.",
    .examples = "lunvm host maintenance enter n1\n",
    .options = {tool_copy_options, tool_migration_options, tool_event_options},
    .run = run_enter,
};

static const struct cli_command leave_command = {
    .name = "leave",
    .operands = "HOST",
    .summary = "Let a host take VMs again",
    .notes = "Only VMs with a preference move back; for the others see 'lunvm rebalance'.",
    .examples = "lunvm host maintenance leave n1\n",
    .options = {tool_outcome_options},
    .run = run_leave,
};

const struct cli_command tool_maintenance_command = {
    .name = "maintenance",
    .summary = "Empty a host for maintenance",
    .subcommands = CLI_COMMANDS(&enter_command, &leave_command),
};
