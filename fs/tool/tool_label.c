// SPDX-License-Identifier: Apache-2.0
// lunfs label: shows the name of a volume, or gives it another one, mounted or not.
#include <stdio.h>

#include "base/json.h"
#include "fs/client/tool.h"
#include "fs/client/tool_change.h"
#include "fs/control/status_volume.h"
#include "fs/format/format_change.h"

struct labelling {
    struct tool_change change; // first
    const char *text;
};

static int set_label(struct tool_change *change, struct geometry *geometry, struct text *why)
{
    return format_label_set(geometry->label, ((struct labelling *)change)->text, why);
}

static int ask_for_label(const struct tool_target *target, const char *text)
{
    struct json_object *arguments = json_object_new_object();
    json_add_text(arguments, "label", text);
    struct json_object *result = tool_target_follow(target, "label", arguments);
    json_object_put(arguments);
    json_object_put(result);
    return result != NULL ? TOOL_EXIT_OK : TOOL_EXIT_FAILURE;
}

static int report(const struct cli_call *call, const char *label)
{
    return tool_report(call, tool_result_text("label", label), "%s", label);
}

static int show(const struct cli_call *call, const struct tool_target *target)
{
    if (!target->is_mounted)
        return report(call, target->geometry.label);
    struct json_object *info = tool_target_ask(target, "info", NULL);
    if (info == NULL)
        return TOOL_EXIT_FAILURE;
    report(call, json_text(info, "label"));
    json_object_put(info);
    return TOOL_EXIT_OK;
}

static int run_label(const struct cli_call *call)
{
    struct tool_target target;
    struct geometry geometry;
    char label[FORMAT_LABEL_BYTES];
    TEXT(why, 512);
    if (call->operand_count == 2 && format_label_set(label, call->operands[1], &why) != 0)
        return tool_fail(TOOL_EXIT_USAGE, "%s", why.bytes);
    if (!tool_target_find(call->operands[0], &target, &why))
        return tool_fail(TOOL_EXIT_FAILURE, "%s", why.bytes);
    if (call->operand_count == 1)
        return show(call, &target);
    struct labelling labelling = {.change.run = set_label, .text = call->operands[1]};
    int exit_code = target.is_mounted
                        ? ask_for_label(&target, call->operands[1])
                        : tool_change_device(target.name, &labelling.change, &geometry);
    return exit_code == TOOL_EXIT_OK && cli_has(call, "json") ? report(call, labelling.text)
                                                              : exit_code;
}

const struct cli_command tool_label_command = {
    .name = "label",
    .operands = "MOUNT|DEVICE [TEXT]",
    .summary = "Show or change the label of a volume",
    .notes = "TEXT is at most 63 bytes of UTF-8; an empty TEXT removes the label. The volume may "
             "be mounted.",
    .examples = "lunfs label /vm\n"
                "lunfs label /vm production\n"
                "lunfs label /dev/mapper/lun0 \"\"\n",
    .options = {cli_json_options},
    .run = run_label,
};
