// SPDX-License-Identifier: Apache-2.0
// lunvm ha, with enable and disable.
#include "base/text.h"
#include "hypervisor/agent/agent.h"
#include "hypervisor/manage/settings/saved_protection.h"
#include "hypervisor/operations/ha/ha_switch.h"
#include "hypervisor/tool/ha/ha_commands.h"

static int run_enable(const struct cli_call *call)
{
    struct tool_options options;
    TEXT(why, TOOL_POWER_WHY_BYTES);
    int status = tool_parse(call, &options);
    if (status != CLI_CONTINUE)
        return status;
    return tool_conclude(ha_resume(cli_value(call, "tolerate"), &tool_remarks, &why), CODE_HA,
                         &why);
}

static int run_disable(const struct cli_call *call)
{
    struct tool_options options;
    TEXT(why, TOOL_POWER_WHY_BYTES);
    int status = tool_parse(call, &options);
    if (status != CLI_CONTINUE)
        return status;
    return tool_conclude(ha_disable(cli_has(call, "forget"), &tool_remarks, &why), CODE_HA, &why);
}

static int run_agent(const struct cli_call *call)
{
    return agent_run(call->operands[0]);
}

// --- command line --------------------------------------------------------------------------------

static const struct cli_command enable_command = {
    .name = "enable",
    .summary = "Let Pacemaker restart the VMs of a failed host",
    .notes =
        "Run it once, on any host. Pacemaker and 'lunvm host listen' must be running on all. It "
        "protects the running VMs, and all others from their next start on. Run it again "
        "after adding a host or a volume.",
    .examples = "lunvm ha enable --tolerate 1\n",
    .options = {CLI_OPTIONS({.name = "tolerate",
                             .value = "N",
                             .help = "Refuse a start after which the protected VMs would not fit "
                                     "if N hosts failed (default: unchanged, at first 0)"}),
                tool_outcome_options},
    .run = run_enable,
};

static const struct cli_command disable_command = {
    .name = "disable",
    .summary = "Take all VMs and volumes out of Pacemaker",
    .notes = "No VM is stopped. Their rules and policies return with 'lunvm ha enable'.",
    .examples = "lunvm ha disable\n",
    .options = {CLI_OPTIONS({.name = "forget", .help = "Delete the rules and policies"}),
                tool_outcome_options},
    .run = run_disable,
};

static const struct cli_command agent_command = {
    .name = "agent",
    .operands = "ACTION",
    .summary = "Run an action of ocf:lunfs:vm",
    .run = run_agent,
    .is_hidden = true,
};

const struct cli_command tool_ha_command = {
    .name = "ha",
    .summary = "Restart VMs after failures, with Pacemaker",
    .subcommands = CLI_COMMANDS(&enable_command, &ha_set_command, &ha_status_command,
                                &disable_command, &agent_command),
};
