// SPDX-License-Identifier: Apache-2.0
// lunvm-monitor: the helper that does the work of the subcommands in monitor_command.h.
#include <stdlib.h>
#include <unistd.h>

#include "hypervisor/tool/monitor/monitor_command.h"
#include "hypervisor/tool/tool.h"

static const struct cli_command root = {
    .name = "lunvm",
    .summary = "Record and show what happens to VMs and hosts",
    .subcommands = CLI_COMMANDS(&tool_monitor_command, &tool_history_command, &tool_log_command,
                                &tool_tasks_command, &tool_alert_command,
                                CLI_COMMAND(.name = "host", .summary = "Manage hosts",
                                            .subcommands = CLI_COMMANDS(&tool_monitor_command))),
};

static int run_alert(const struct cli_call *call)
{
    int id = call->command->id, status = monitor_alert(call);
    if (status == TOOL_EXIT_OK && (id == MONITOR_ALERT_ADD || id == MONITOR_ALERT_SET))
        tool_check_promise(ABILITY_MONITOR, NULL);
    return status;
}

static int run(const struct cli_call *call)
{
    if (geteuid() != 0)
        return tool_fail(CODE_PERMISSION, "permission denied: run as root");
    switch (call->command->id) {
    case MONITOR_HISTORY:
        return monitor_print_history(call);
    case MONITOR_LOG:
        return monitor_print_log(call);
    case MONITOR_TASKS:
        return monitor_print_tasks(call);
    case MONITOR_RUN:
        return monitor_run(call);
    default:
        return run_alert(call);
    }
}

int main(int argc, char **argv)
{
    return tool_run_helper(&root, argc, argv, run);
}
