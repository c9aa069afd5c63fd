// SPDX-License-Identifier: Apache-2.0
// lunfs slots add: more nodes than mkfs.lunfs planned for. The daemon is asked for a number of
// slots that there shall be, so that asking again does no harm.
#include <stdio.h>

#include "base/cli/value.h"
#include "base/json.h"
#include "base/text.h"
#include "fs/client/tool.h"
#include "fs/control/status_volume.h"
#include "fs/format/format.h"

static int add(const struct cli_call *call, const struct tool_target *target, uint64_t count)
{
    struct json_object *info = tool_target_ask(target, "info", NULL);
    if (info == NULL)
        return TOOL_EXIT_FAILURE;
    struct json_object *arguments = json_object_new_object();
    json_add_number(arguments, "slot_count", json_number(info, "slot_count") + count);
    json_object_put(info);
    struct json_object *result = tool_target_follow(target, "slots", arguments);
    json_object_put(arguments);
    if (result == NULL)
        return TOOL_EXIT_FAILURE;
    unsigned long long total = json_number(result, "slot_count");
    json_object_put(result);
    return tool_report(call, tool_result_number("slot_count", total), "%s now has %llu node slots",
                       target->name, total);
}

static int run_slots(const struct cli_call *call)
{
    struct tool_target target;
    const struct value_rule rule = {
        .name = "slot count", .example = "4", .min = 1, .max = FORMAT_SLOT_COUNT_MAX - 1};
    uint64_t count;
    TEXT(why, VALUE_WHY_BYTES);
    if (!value_parse_number(call->operands[0], &rule, &count, &why))
        return cli_refuse(call, "%s", why.bytes);
    if (!tool_find(call->operands[1], &target))
        return TOOL_EXIT_FAILURE;
    if (!target.is_mounted)
        return tool_fail(TOOL_EXIT_FAILURE,
                         "%s is not mounted on this node; mount it to add slots (with -o local if "
                         "there is no cluster)",
                         target.name);
    return add(call, &target, count);
}

static const struct cli_command add_command = {
    .name = "add",
    .operands = "COUNT MOUNT",
    .summary = "Add slots, so that COUNT more nodes can mount the volume at once",
    .examples = "lunfs slots add 4 /vm\n",
    .options = {cli_json_options},
    .run = run_slots,
};

const struct cli_command tool_slots_command = {
    .name = "slots",
    .summary = "Manage a volume's node slots",
    .subcommands = CLI_COMMANDS(&add_command),
};
