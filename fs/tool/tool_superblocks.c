// SPDX-License-Identifier: Apache-2.0
// lunfs superblocks add: gives a volume its spread copies of the superblock
// (fs/format/spread_copies.h), or brings them up to date. The volume may be mounted.
#include <errno.h>
#include <json-c/json.h>
#include <stdio.h>
#include <string.h>

#include "base/escape.h"
#include "base/text.h"
#include "fs/tool/tool.h"
#include "fs/tool/tool_change.h"

static int print_count(const struct tool_target *target, unsigned long long count)
{
    escape_printf("%s: %llu superblock copies written in allocation groups\n", target->name, count);
    return TOOL_EXIT_OK;
}

static int set_feature(struct tool_change *change, struct geometry *geometry, struct text *why)
{
    if (!change->is_clean) {
        text_add(why, "the volume was not unmounted cleanly: mount it or run fsck.lunfs first");
        return -EUCLEAN;
    }
    geometry->feature_compat |= FEATURE_COMPAT_SPREAD_COPIES;
    return 0;
}

static int add_to_device(const struct tool_target *target)
{
    struct tool_change change = {.run = set_feature};
    struct geometry geometry;
    int exit_code = tool_change_device(target->name, &change, &geometry);
    return exit_code == TOOL_EXIT_OK ? print_count(target, change.spread_copy_count) : exit_code;
}

static int add_to_mount(const struct tool_target *target)
{
    struct json_object *result = tool_target_ask(target, "superblocks-add", NULL);
    if (result == NULL)
        return TOOL_EXIT_FAILURE;
    int exit_code = print_count(target, tool_number(result, "copy_count"));
    json_object_put(result);
    return exit_code;
}

int tool_superblocks(const struct tool_verb *verb, int argc, char **argv)
{
    struct tool_options options;
    struct tool_target target;
    TEXT(why, 512);
    int exit_code = tool_parse(verb, argc, argv, 2, 2, &options);
    if (exit_code >= 0)
        return exit_code;
    if (strcmp(options.arguments[0], "add") != 0)
        return tool_usage(verb, false);
    if (!tool_target_find(options.arguments[1], &target, &why))
        return tool_fail(TOOL_EXIT_FAILURE, "%s", why.bytes);
    return target.is_mounted ? add_to_mount(&target) : add_to_device(&target);
}
