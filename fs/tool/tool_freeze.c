// SPDX-License-Identifier: Apache-2.0
// lunfs freeze, lunfs thaw: around a copy of the LUN that is taken below us. The daemon does not
// let anybody wait, so both ask again until it is done.
#include <stdio.h>
#include <string.h>
#include <time.h>

#include "base/cli/value.h"
#include "base/json.h"
#include "base/text.h"
#include "fs/client/tool.h"
#include "fs/control/status_volume.h"

enum { TIMEOUT_S_DEFAULT = 60, TIMEOUT_S_MAX = 3600, POLL_MS = 20 };

static void pause_briefly(void)
{
    const struct timespec wait = {0, POLL_MS * 1000000};
    nanosleep(&wait, NULL);
}

static bool is_live(const struct tool_target *target)
{
    if (!target->is_mounted)
        tool_fail(0, "%s is not mounted on this node", target->name);
    return target->is_mounted;
}

// Asks until the volume is in none of the two states: what it is in then, in `state`; in `ended`
// why it is not frozen. False, and the error was printed, if nobody answers.
static bool wait_out(const struct tool_target *target, const char *first, const char *second,
                     struct text *state, struct text *ended)
{
    for (;;) {
        struct json_object *freeze, *result = tool_target_follow(target, "freeze-state", NULL);
        if (result == NULL)
            return false;
        json_object_object_get_ex(result, "freeze", &freeze);
        const char *now = json_text(freeze, "state");
        bool is_waiting = strcmp(now, first) == 0 || strcmp(now, second) == 0;
        if (!is_waiting) {
            text_add(state, "%s", now);
            text_add(ended, "%s", json_text(freeze, "ended"));
        }
        json_object_put(result);
        if (!is_waiting)
            return true;
        pause_briefly();
    }
}

static bool parse_timeout(const struct cli_call *call, uint64_t *ms)
{
    const struct value_rule rule = {
        .name = "--timeout", .min = 1000, .max = UINT64_C(1000) * TIMEOUT_S_MAX, .step = 1000};
    const char *timeout = cli_value(call, "timeout");
    TEXT(why, VALUE_WHY_BYTES);
    *ms = UINT64_C(1000) * TIMEOUT_S_DEFAULT;
    bool is_valid = timeout == NULL || value_parse_duration(timeout, &rule, ms, &why);
    if (!is_valid)
        cli_refuse(call, "%s", why.bytes);
    return is_valid;
}

static int run_freeze(const struct cli_call *call)
{
    struct tool_target target;
    uint64_t timeout_ms;
    TEXT(state, 64);
    TEXT(ended, 256);
    if (!parse_timeout(call, &timeout_ms))
        return TOOL_EXIT_USAGE;
    if (!tool_find(call->operands[0], &target) || !is_live(&target))
        return TOOL_EXIT_FAILURE;
    struct json_object *arguments = json_object_new_object();
    json_add_number(arguments, "timeout_ms", timeout_ms);
    struct json_object *result = tool_target_ask(&target, "freeze", arguments);
    json_object_put(arguments);
    if (result == NULL)
        return TOOL_EXIT_FAILURE;
    json_object_put(result);
    if (!wait_out(&target, "begins", "begins", &state, &ended))
        return TOOL_EXIT_FAILURE;
    if (strcmp(state.bytes, "holds") != 0)
        return tool_fail(TOOL_EXIT_FAILURE, "%s: cannot freeze the volume: %s", target.name,
                         ended.bytes);
    return tool_report(call, tool_result_number("timeout_ms", timeout_ms),
                       "%s is frozen for at most %u s; copy the LUN now, then run 'lunfs thaw %s'",
                       target.name, (unsigned)(timeout_ms / 1000), target.name);
}

static int report_held(const struct cli_call *call, const struct tool_target *target,
                       unsigned long long for_ms)
{
    struct json_object *result = tool_result_flag("held", true);
    json_add_number(result, "for_ms", for_ms);
    return tool_report(call, result,
                       "%s was frozen for %llu.%llu s; a copy made in that time is consistent",
                       target->name, for_ms / 1000, for_ms % 1000 / 100);
}

static int run_thaw(const struct cli_call *call)
{
    struct tool_target target;
    TEXT(state, 64);
    TEXT(ended, 256);
    if (!tool_find(call->operands[0], &target))
        return TOOL_EXIT_FAILURE;
    if (!is_live(&target))
        return TOOL_EXIT_FAILURE;
    struct json_object *result = tool_target_ask(&target, "thaw", NULL);
    if (result == NULL)
        return TOOL_EXIT_FAILURE;
    bool is_own = json_flag(result, "held");
    unsigned long long for_ms = json_number(result, "for_ms");
    json_object_put(result);
    if (is_own && !wait_out(&target, "ends", "ends", &state, &ended))
        return TOOL_EXIT_FAILURE;
    if (is_own && ended.length > 0)
        return tool_fail(TOOL_EXIT_FAILURE,
                         "%s: the freeze may have ended early, so a copy may be inconsistent: %s",
                         target.name, ended.bytes);
    if (is_own)
        return report_held(call, &target, for_ms);
    if (!wait_out(&target, "other", "other", &state, &ended))
        return TOOL_EXIT_FAILURE;
    return tool_report(call, tool_result_flag("held", false),
                       "%s is thawed. Another node froze it: a copy is consistent only if\n"
                       "'lunfs thaw' on that node reported so",
                       target.name);
}

static const struct cli_option freeze_options[] = {
    {.name = "timeout",
     .value = "DURATION",
     .help = "Thaw automatically after this time, 1 s to 1 h (default: 60 s)",
     .details = "The time counts from the start of the command."},
    {0},
};

const struct cli_command tool_freeze_command = {
    .name = "freeze",
    .operands = "MOUNT",
    .summary = "Block changes on all nodes while the LUN is copied",
    .examples = "lunfs freeze /vm && make-the-copy && lunfs thaw /vm\n"
                "lunfs freeze /vm --timeout 5min\n",
    .options = {freeze_options, cli_json_options},
    .run = run_freeze,
};

const struct cli_command tool_thaw_command = {
    .name = "thaw",
    .operands = "MOUNT",
    .summary = "End a freeze",
    .notes = "Fails if the freeze ended early; a copy of the LUN may then be inconsistent.",
    .examples = "lunfs thaw /vm\n",
    .options = {cli_json_options},
    .run = run_thaw,
};
