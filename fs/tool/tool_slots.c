// SPDX-License-Identifier: Apache-2.0
// lunfs slots add: more nodes than mkfs.lunfs planned for. The daemon is asked for a number of
// slots that there shall be, so that asking again does no harm.
#include <json-c/json.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/text.h"
#include "fs/control/status_volume.h"
#include "fs/format/format.h"
#include "fs/tool/tool.h"

static bool parse_count(const char *text, unsigned long *count)
{
    char *end;
    *count = strtoul(text, &end, 10);
    return text[0] >= '0' && text[0] <= '9' && *end == '\0' && *count > 0 &&
           *count < FORMAT_SLOT_COUNT_MAX;
}

static int add(const struct tool_target *target, unsigned long count)
{
    struct json_object *info = tool_target_ask(target, "info", NULL);
    if (info == NULL)
        return TOOL_EXIT_FAILURE;
    struct json_object *arguments = json_object_new_object();
    status_add_number(arguments, "slot_count", tool_number(info, "slot_count") + count);
    json_object_put(info);
    struct json_object *result = tool_target_ask(target, "slots", arguments);
    json_object_put(arguments);
    if (result == NULL)
        return TOOL_EXIT_FAILURE;
    printf("%s has %llu node slots now\n", target->name, tool_number(result, "slot_count"));
    json_object_put(result);
    return TOOL_EXIT_OK;
}

int tool_slots(const struct tool_verb *verb, int argc, char **argv)
{
    struct tool_options options;
    struct tool_target target;
    unsigned long count;
    TEXT(why, 512);
    int exit_code = tool_parse(verb, argc, argv, 3, 3, &options);
    if (exit_code >= 0)
        return exit_code;
    if (strcmp(options.arguments[0], "add") != 0 || !parse_count(options.arguments[1], &count))
        return tool_usage(verb, false);
    if (!tool_target_find(options.arguments[2], &target, &why))
        return tool_fail(TOOL_EXIT_FAILURE, "%s", why.bytes);
    if (!target.is_mounted)
        return tool_fail(TOOL_EXIT_FAILURE,
                         "%s is not mounted on this node: slots are added to a volume in use, by "
                         "one node (mount it with -o local if it has no cluster)",
                         target.name);
    return add(&target, count);
}
