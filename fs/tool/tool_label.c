// SPDX-License-Identifier: Apache-2.0
// lunfs label: shows the name of a volume, or gives it another one, mounted or not.
#include <json-c/json.h>
#include <stdio.h>

#include "base/escape.h"
#include "fs/control/status_volume.h"
#include "fs/format/format_change.h"
#include "fs/tool/tool.h"
#include "fs/tool/tool_change.h"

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
    status_add_text(arguments, "label", text);
    struct json_object *result = tool_target_ask(target, "label", arguments);
    json_object_put(arguments);
    json_object_put(result);
    return result != NULL ? TOOL_EXIT_OK : TOOL_EXIT_FAILURE;
}

static int show(const struct tool_target *target)
{
    if (!target->is_mounted) {
        escape_printf("%s\n", target->geometry.label);
        return TOOL_EXIT_OK;
    }
    struct json_object *info = tool_target_ask(target, "info", NULL);
    if (info == NULL)
        return TOOL_EXIT_FAILURE;
    escape_printf("%s\n", tool_text(info, "label"));
    json_object_put(info);
    return TOOL_EXIT_OK;
}

int tool_label(const struct tool_verb *verb, int argc, char **argv)
{
    struct tool_options options;
    struct tool_target target;
    struct geometry geometry;
    char label[FORMAT_LABEL_BYTES];
    TEXT(why, 512);
    int exit_code = tool_parse(verb, argc, argv, 1, 2, &options);
    if (exit_code >= 0)
        return exit_code;
    if (options.argument_count == 2 && format_label_set(label, options.arguments[1], &why) != 0)
        return tool_fail(TOOL_EXIT_USAGE, "%s", why.bytes);
    if (!tool_target_find(options.arguments[0], &target, &why))
        return tool_fail(TOOL_EXIT_FAILURE, "%s", why.bytes);
    if (options.argument_count == 1)
        return show(&target);
    struct labelling labelling = {.change.run = set_label, .text = options.arguments[1]};
    return target.is_mounted ? ask_for_label(&target, options.arguments[1])
                             : tool_change_device(target.name, &labelling.change, &geometry);
}
