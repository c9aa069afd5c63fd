// SPDX-License-Identifier: Apache-2.0
#include <errno.h>
#include <json-c/json.h>
#include <libgen.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/cli/report.h"
#include "base/cli/request.h"
#include "base/host/paths.h"
#include "base/text.h"
#include "hypervisor/operations/target.h"
#include "hypervisor/tool/tool.h"
#include "hypervisor/vm/events/command_rows.h"
#include "hypervisor/vm/vm.h"

int tool_on_target(const struct tool_options *options,
                   int (*work)(struct vm *vm, const struct tool_options *options))
{
    static struct vm vm;
    const struct cli_call *call = options->call;
    const char *operand = call != NULL && call->operand_count > 0 ? call->operands[0] : "";
    VM_JOB(job);
    TEXT(why, 2 * PATH_MAX);
    if (!target_take(&vm, &job, options->target, operand, &why))
        return tool_fail_why(CODE_FAILED, &why);
    int status = work(&vm, options);
    target_release(&vm, &job);
    return status;
}

int tool_on_vm(const struct cli_call *call,
               int (*work)(struct vm *vm, const struct tool_options *options))
{
    struct tool_options options;
    int status = tool_parse(call, &options);
    return status >= 0 ? status : tool_on_target(&options, work);
}

void tool_execute_helper(char **arguments)
{
    static const char *const folders[] = {"../libexec/lunvm", "."};
    char self[PATH_MAX] = "";
    const char *own = readlink("/proc/self/exe", self, sizeof(self) - 1) > 0 ? dirname(self) : NULL;
    for (size_t i = 0; own != NULL && i < sizeof(folders) / sizeof(folders[0]); i++) {
        TEXT(path, PATH_MAX);
        text_add(&path, "%s/%s/%s", own, folders[i], arguments[0]);
        execv(path.bytes, arguments);
    }
    execvp(arguments[0], arguments);
}

int tool_become_helper(const char *helper, const struct cli_call *call)
{
    CLEANUP_PATHS struct paths words = {.count = 0};
    CLEANUP_CLI_REQUEST struct cli_request request;
    cli_request_of_call(call, &request);
    cli_request_spell(&request, helper, &words);
    cli_report_pass_on();
    tool_execute_helper(words.each);
    int error = errno;
    if (cli_has(call, "json"))
        tool_outcome_keep();
    return tool_fail(CODE_PROGRAM_MISSING, "cannot run %s: %s", helper, strerror(error));
}

int tool_run_helper(const struct cli_command *root, int argc, char **argv,
                    int (*run)(const struct cli_call *call))
{
    const struct cli_program program = {
        .root = *root, .usage_exit_code = TOOL_EXIT_USAGE, .usage_suffix = CODE_SUFFIX_USAGE};
    struct cli_call call;
    cli_report_take();
    int status = cli_parse(&program, argc, argv, &call);
    if (status == CLI_CONTINUE) {
        // lunvm has set the variable, but records no event.
        unsetenv(COMMAND_EVENT_NESTED_VARIABLE);
        command_event_begin(lunvm_command_rows, &call);
        status = run(&call);
        command_event_end(status == TOOL_EXIT_OK);
        cli_call_release(&call);
    }
    return tool_outcome_end(status);
}
