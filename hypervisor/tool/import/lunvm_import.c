// SPDX-License-Identifier: Apache-2.0
// lunvm-import: the part of `lunvm import` that reads whole VMs, and `lunvm export`. lunvm runs it
// in its own place.
#include "hypervisor/tool/export/export_command.h"
#include "hypervisor/tool/export/export_run.h"
#include "hypervisor/tool/import/import_list.h"
#include "hypervisor/tool/import/import_options.h"
#include "hypervisor/tool/import/import_place.h"
#include "hypervisor/tool/import/import_run.h"
#include "hypervisor/tool/import/import_vmfs.h"
#include "hypervisor/tool/tool.h"
#include "hypervisor/vm/events/command_rows.h"

static const struct cli_program program = {
    .root = {.name = "lunvm",
             .summary = "The helper of 'lunvm import'",
             // tool_parse asks for it, and only an option of the program may be asked for.
             .options = {CLI_OPTIONS({.name = "force", .is_hidden = true})},
             .subcommands = CLI_COMMANDS(&tool_import_command, &tool_export_command)},
    .usage_exit_code = TOOL_EXIT_USAGE,
    .usage_suffix = CODE_SUFFIX_USAGE,
};

static int import_one(const struct cli_call *call)
{
    int status = import_options_check(call);
    if (status != TOOL_EXIT_OK)
        return status;
    if (cli_has(call, "place"))
        return import_from_place(call, import_one);
    return cli_has(call, "vmfs") ? import_vmfs(call) : import_run(call, NULL);
}

static int run(const struct cli_call *call)
{
    if (cli_has(call, "list") || cli_has(call, "each")) {
        command_event_begin(lunvm_import_list_rows, call);
        int status = import_options_check(call);
        return status == TOOL_EXIT_OK ? import_list(call) : status;
    }
    if (!import_vmfs_makes_no_vm(call))
        command_event_begin(cli_has(call, "warm") ? lunvm_warm_import_rows : lunvm_command_rows,
                            call);
    if (call->command == &tool_export_command)
        return export_run(call);
    return import_one(call);
}

int main(int argc, char **argv)
{
    struct cli_call call;
    int status = cli_parse(&program, argc, argv, &call);
    if (status != CLI_CONTINUE)
        return status;
    status = run(&call);
    command_event_end(status == TOOL_EXIT_OK);
    cli_call_release(&call);
    return tool_outcome_end(status);
}
