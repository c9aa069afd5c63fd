// SPDX-License-Identifier: Apache-2.0
// lunvm ft enable and disable.
#include "base/cli/value.h"
#include "base/json.h"
#include "base/text.h"
#include "hypervisor/manage/tolerance/standby.h"
#include "hypervisor/operations/ha/tolerance.h"
#include "hypervisor/tool/tolerance/ft_commands.h"

static void say_result(const struct vm *vm)
{
    TEXT(ignored, 1); // without an answer, the standby's host is not named
    CLEANUP_JSON struct json_object *answer = standby_query(vm, &ignored);
    const char *host = json_text_or(answer, "standby", NULL);
    tool_outcome_add("standby", host != NULL ? json_object_new_string(host) : NULL);
    if (host != NULL)
        tool_say("%s has a standby on %s.", vm->name, host);
    else
        tool_say("%s gets a standby whenever it runs.", vm->name);
}

static int enable(struct vm *vm, const struct tool_options *options)
{
    static const struct value_rule rule = {.name = "--timeout",
                                           .example = "2s",
                                           .min = TOLERANCE_TIMEOUT_MS_MIN,
                                           .max = TOLERANCE_TIMEOUT_MS_MAX};
    const char *timeout = cli_value(options->call, "timeout");
    struct tolerance_wish wish = {.host = cli_value(options->call, "standby"),
                                  .timeout_ms = TOLERANCE_TIMEOUT_MS,
                                  .compresses = tool_is_given(options, "compress")};
    TEXT(why, FT_WHY_BYTES);
    if (timeout != NULL && !value_parse_duration(timeout, &rule, &wish.timeout_ms, &why))
        return tool_refuse("%s", why.bytes);
    if (!tolerance_enable(vm, &wish, &tool_remarks, &why))
        return tool_fail_why(CODE_STANDBY, &why);
    say_result(vm);
    return TOOL_EXIT_OK;
}

static int disable(struct vm *vm, const struct tool_options *options)
{
    TEXT(why, FT_WHY_BYTES);
    (void)options;
    return tool_conclude(tolerance_disable(vm, &why), CODE_CHANGE, &why);
}

// --- command line --------------------------------------------------------------------------------

static int run_enable(const struct cli_call *call)
{
    return tool_on_vm(call, enable);
}

static int run_disable(const struct cli_call *call)
{
    return tool_on_vm(call, disable);
}

static const struct cli_option enable_options[] = {
    {.name = "standby",
     .value = "HOST",
     .help =
         "Keep the standby on this host whenever it can take one (default: the least busy one)"},
    {.name = "timeout",
     .value = "TIME",
     .help = "Give up a silent standby after this time, 100ms to 20s (default: 1s)",
     .details = "The guest's output is held for so long."},
    {.name = "compress", .help = "Compress the checkpoints, for a slow network"},
    {0},
};

const struct cli_command ft_enable_command = {
    .name = "enable",
    .operands = "NAME",
    .summary = "Give a VM a standby on another host",
    .notes =
        "Returns when the standby is ready; Ctrl-C only stops waiting. A stopped VM gets one "
        "when it starts. "
        "'lunvm host listen' must run on all hosts, and replaces a standby that is lost. Repeat "
        "the command to change the options; "
        "those that are not given return to their defaults.",
    .examples = "lunvm ft enable db\n"
                "lunvm ft enable db --standby n2 --timeout 2s\n",
    .options = {enable_options, tool_outcome_options},
    .run = run_enable,
};

const struct cli_command ft_disable_command = {
    .name = "disable",
    .operands = "NAME",
    .summary = "End a VM's standby, and make no other",
    .notes = "The VM keeps running.",
    .examples = "lunvm ft disable db\n",
    .options = {tool_outcome_options},
    .run = run_disable,
};
