// SPDX-License-Identifier: Apache-2.0
// lunfs superblocks add: gives a volume its spread copies of the superblock
// (fs/format/spread_copies.h), or brings them up to date. The volume may be mounted.
#include <errno.h>
#include <stdio.h>

#include "base/json.h"
#include "base/plural.h"
#include "base/text.h"
#include "fs/client/tool.h"
#include "fs/client/tool_change.h"

static int print_count(const struct cli_call *call, const struct tool_target *target,
                       unsigned long long count)
{
    return tool_report(call, tool_result_number("copy_count", count),
                       "%s: %llu superblock %s written in allocation groups", target->name, count,
                       plural(count, "copy", "copies"));
}

static int set_feature(struct tool_change *change, struct geometry *geometry, struct text *why)
{
    if (!change->is_clean) {
        text_add(why, "the volume was not unmounted cleanly; mount it or run fsck.lunfs first");
        return -EUCLEAN;
    }
    geometry->feature_compat |= FEATURE_COMPAT_SPREAD_COPIES;
    return 0;
}

static int add_to_device(const struct cli_call *call, const struct tool_target *target)
{
    struct tool_change change = {.run = set_feature};
    struct geometry geometry;
    int exit_code = tool_change_device(target->name, &change, &geometry);
    return exit_code == TOOL_EXIT_OK ? print_count(call, target, change.spread_copy_count)
                                     : exit_code;
}

static int add_to_mount(const struct cli_call *call, const struct tool_target *target)
{
    struct json_object *result = tool_target_follow(target, "superblocks-add", NULL);
    if (result == NULL)
        return TOOL_EXIT_FAILURE;
    int exit_code = print_count(call, target, json_number(result, "copy_count"));
    json_object_put(result);
    return exit_code;
}

static int run_superblocks(const struct cli_call *call)
{
    struct tool_target target;
    if (!tool_find(call->operands[0], &target))
        return TOOL_EXIT_FAILURE;
    return target.is_mounted ? add_to_mount(call, &target) : add_to_device(call, &target);
}

static const struct cli_command add_command = {
    .name = "add",
    .operands = "MOUNT|DEVICE",
    .summary = "Spread copies of the superblock over the volume",
    .notes = "The volume may be mounted.",
    .examples = "lunfs superblocks add /vm\n",
    .options = {cli_json_options},
    .run = run_superblocks,
};

const struct cli_command tool_superblocks_command = {
    .name = "superblocks",
    .summary = "Manage the backup superblocks",
    .subcommands = CLI_COMMANDS(&add_command),
};
