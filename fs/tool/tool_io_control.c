// SPDX-License-Identifier: Apache-2.0
// lunfs io-control: shows or sets the latency above which exported disks are served by shares.
#include <strings.h>

#include "base/cli/value.h"
#include "base/json.h"
#include "base/text.h"
#include "fs/client/tool.h"
#include "fs/protocol/control_protocol.h"

enum { THRESHOLD_MS_DEFAULT = 30 }; // as in vSphere

static bool parse_threshold(const char *text, uint64_t *threshold_ms, struct text *why)
{
    const struct value_rule rule = {.name = "latency threshold",
                                    .example = "30ms",
                                    .bare_unit = 1,
                                    .min = 1,
                                    .max = CONTROL_IO_THRESHOLD_MS_MAX};
    bool is_on = strcasecmp(text, "on") == 0;
    if (!is_on && strcasecmp(text, "off") != 0)
        return value_parse_duration(text, &rule, threshold_ms, why);
    *threshold_ms = is_on ? THRESHOLD_MS_DEFAULT : 0;
    return true;
}

static struct json_object *ask_to_set(const struct tool_target *target, uint64_t threshold_ms)
{
    struct json_object *arguments = json_object_new_object();
    json_add_number(arguments, "threshold_ms", threshold_ms);
    struct json_object *result = tool_target_ask(target, "io-control-set", arguments);
    json_object_put(arguments);
    return result;
}

static int run_io_control(const struct cli_call *call)
{
    struct tool_target target;
    uint64_t threshold_ms = 0;
    bool sets = call->operand_count == 2;
    TEXT(why, VALUE_WHY_BYTES);
    if (sets && !parse_threshold(call->operands[1], &threshold_ms, &why))
        return cli_refuse(call, "%s; 'on' and 'off' are also accepted", why.bytes);
    if (!tool_find(call->operands[0], &target))
        return TOOL_EXIT_FAILURE;
    if (!target.is_mounted)
        return tool_fail(TOOL_EXIT_FAILURE, "%s is not mounted on this node", target.name);
    struct json_object *result =
        sets ? ask_to_set(&target, threshold_ms) : tool_target_ask(&target, "io-control", NULL);
    if (result == NULL)
        return TOOL_EXIT_FAILURE;
    if (json_number(result, "threshold_ms") == 0)
        return tool_report(call, result, "I/O control is off");
    return tool_report(call, result, "I/O control is on, with a latency threshold of %llu ms",
                       json_number(result, "threshold_ms"));
}

const struct cli_command tool_io_control_command = {
    .name = "io-control",
    .operands = "MOUNT [on|off|LATENCY]",
    .summary = "Show or set the latency above which exported disks are served by their shares",
    .notes = "LATENCY is 1 to 1000 ms, in milliseconds if it has no unit; on means 30 ms. The "
             "setting is stored on the volume, and all nodes follow it at once. It is off on a new "
             "volume.",
    .examples = "lunfs io-control /vm\n"
                "lunfs io-control /vm 20ms\n"
                "lunfs io-control /vm off\n",
    .options = {cli_json_options},
    .run = run_io_control,
};
