// SPDX-License-Identifier: Apache-2.0
#include "base/host/stop_request.h"
#include "base/text.h"
#include "hypervisor/operations/power/drain.h"
#include "hypervisor/tool/tool_power.h"

static int run_drain(const struct cli_call *call)
{
    struct tool_options options;
    struct stop_request stop;
    TEXT(why, TOOL_POWER_WHY_BYTES);
    int status = tool_parse(call, &options);
    if (status != CLI_CONTINUE)
        return status;
    const struct migration migration = tool_migration(&options, &stop);
    stop_request_init(&stop);
    return tool_conclude(drain_run(options.target, options.second, &migration, &why), CODE_MOVE,
                         &why);
}

// --- command line --------------------------------------------------------------------------------

const struct cli_command tool_drain_command = {
    .name = "drain",
    .operands = "[DIRECTORY] NODE",
    .summary = "Live-migrate all VMs off a node",
    .notes = "Migrates the VMs that 'lunvm list [DIRECTORY]' shows on NODE.",
    .examples = "lunvm host drain n1 --if-busy force\n",
    .options = {tool_copy_options, tool_migration_options, tool_event_options},
    .run = run_drain,
};
