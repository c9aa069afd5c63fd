// SPDX-License-Identifier: Apache-2.0
#include <errno.h>
#include <json-c/json.h>
#include <libgen.h>
#include <stdio.h>

#include "base/check.h"
#include "base/cleanup.h"
#include "base/host/paths.h"
#include "base/memory.h"
#include "base/text.h"
#include "hypervisor/operations/target.h"
#include "hypervisor/tool/tool.h"
#include "hypervisor/vm/vm.h"

int tool_on_target(const struct tool_options *options,
                   int (*work)(struct vm *vm, const struct tool_options *options))
{
    static struct vm vm;
    const struct cli_call *call = options->call;
    TEXT(why, 2 * PATH_MAX);
    if (!target_load(&vm, options->target,
                     call != NULL && call->operand_count > 0 ? call->operands[0] : "", &why))
        return tool_fail_why(CODE_FAILED, &why);
    int status = work(&vm, options);
    vm_unload(&vm);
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

// The options are spelled out, because the helper may have others that an abbreviation fits.
int tool_become_helper(const char *helper, const struct cli_call *call)
{
    CLEANUP_PATHS struct paths words = {.count = 0};
    char name[CLI_NAME_BYTES_MAX], *rest = name;
    text_copy(name, sizeof(name), call->name);
    strsep(&rest, " ");
    paths_add(&words, helper);
    while (rest != NULL)
        paths_add(&words, strsep(&rest, " "));
    for (const struct cli_given *given = call->given; given < call->given + call->given_count;
         given++) {
        CLEANUP_FREE char *option = NULL;
        CHECK(asprintf(&option, given->value != NULL ? "--%s=%s" : "--%s", given->option->name,
                       given->value) >= 0);
        paths_add(&words, option);
    }
    paths_add(&words, "--");
    for (int i = 0; i < call->operand_count; i++)
        paths_add(&words, call->operands[i]);
    words.each = memory_resize(words.each, words.count + 1, sizeof(*words.each));
    words.each[words.count] = NULL;
    tool_execute_helper(words.each);
    int error = errno;
    if (cli_has(call, "json"))
        tool_outcome_keep();
    return tool_fail(CODE_PROGRAM_MISSING, "cannot run %s: %s", helper, strerror(error));
}
