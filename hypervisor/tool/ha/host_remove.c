// SPDX-License-Identifier: Apache-2.0
// lunvm host remove.
#include "hypervisor/operations/ha/host_remove.h"
#include "base/text.h"
#include "hypervisor/tool/tool_power.h"

static int run_host_remove(const struct cli_call *call)
{
    struct tool_options options;
    TEXT(why, TOOL_POWER_WHY_BYTES);
    int status = tool_parse(call, &options);
    if (status != CLI_CONTINUE)
        return status;
    if (!host_remove(call->operands[0], &why))
        return tool_conclude(false, CODE_HOST_STEP, &why);
    tool_say("%s is removed.", call->operands[0]);
    return TOOL_EXIT_OK;
}

const struct cli_command tool_host_remove_command = {
    .name = "remove",
    .operands = "HOST",
    .summary = "Forget a host that another tool has taken out of corosync",
    .notes = "Removes it from Pacemaker, and deletes its maintenance mode and the record of its "
             "CPU. 'lunvm cluster remove' includes this.",
    .examples = "lunvm host remove n4\n",
    .options = {tool_outcome_options},
    .run = run_host_remove,
};
