// SPDX-License-Identifier: Apache-2.0
// lunfs upgrade: the administrator's step that lets an existing volume share extent maps (rule 95).
#include <stdio.h>
#include <string.h>

#include "base/escape.h"
#include "base/host/descriptors.h"
#include "base/json.h"
#include "base/plural.h"
#include "base/text.h"
#include "fs/client/tool.h"
#include "fs/trees/tool_tree_maps.h"

static bool has_state(struct json_object *state, const char *name)
{
    return strcmp(json_text(state, "shared_maps"), name) == 0;
}

static int show(const struct cli_call *call, const struct tool_target *target)
{
    CLEANUP_JSON struct json_object *state = tool_target_follow(target, "upgrade-state", NULL);
    if (state == NULL)
        return TOOL_EXIT_FAILURE;
    if (cli_has(call, "json"))
        return tool_print_json(json_object_get(state));
    escape_printf("shared extent maps: %s%s\n", json_text(state, "shared_maps"),
                  has_state(state, "automatic") ? " (the first clone of a large file enables them)"
                                                : "");
    if (!has_state(state, "enabled"))
        escape_printf("To enable them, run `lunfs upgrade --enable %s`. That cannot be undone.\n",
                      target->name);
    return TOOL_EXIT_OK;
}

static int prepare_files(const struct cli_call *call, const char *mount, struct json_object *state)
{
    struct tool_maps maps = {.has_snapshots = true};
    TOOL_DIRECTORY(top);
    TEXT(why, TOOL_TREE_WHY_BYTES);
    descriptors_reserve(1); // raises the limit: each level of the tree takes descriptors
    if (!tool_tree_open(mount, true, &top, &why))
        return tool_fail(TOOL_EXIT_FAILURE, "%s", why.bytes);
    tool_maps_prepare(&top, &maps);
    if (maps.failed_count > 0)
        return tool_fail(TOOL_EXIT_FAILURE,
                         "%s: shared extent maps are enabled, but not all files were prepared; "
                         "remove the cause and run the command again",
                         mount);
    if (!tool_tree_sync(&top, &why))
        return tool_fail(TOOL_EXIT_FAILURE, "%s", why.bytes);
    json_add_number(state, "prepared_files", maps.file_count);
    return tool_report(call, json_object_get(state), "%s: %llu file%s prepared", mount,
                       (unsigned long long)maps.file_count, plural_s(maps.file_count));
}

static int enable(const struct cli_call *call, const struct tool_target *target, const char *mount)
{
    CLEANUP_JSON struct json_object *state = tool_target_follow(target, "upgrade", NULL);
    if (state == NULL)
        return TOOL_EXIT_FAILURE;
    if (!cli_has(call, "json")) {
        escape_printf("%s: shared extent maps are enabled\n", mount);
        fflush(stdout);
    }
    return prepare_files(call, mount, state);
}

static int run_upgrade(const struct cli_call *call)
{
    struct tool_target target;
    if (!tool_find(call->operands[0], &target))
        return TOOL_EXIT_FAILURE;
    if (!target.is_mounted)
        return tool_fail(TOOL_EXIT_FAILURE, "%s is not mounted on this host; mount it first",
                         target.name);
    CLEANUP_JSON struct json_object *info = tool_target_ask(&target, "info", NULL);
    if (info == NULL)
        return TOOL_EXIT_FAILURE;
    return cli_has(call, "enable") ? enable(call, &target, json_text(info, "mount"))
                                   : show(call, &target);
}

const struct cli_command tool_upgrade_command = {
    .name = "upgrade",
    .operands = "MOUNT",
    .summary = "Show or enable the volume's shared extent maps",
    .notes = "With them, a snapshot takes the same time however fragmented a disk is. Guests keep "
             "running, and the command can be repeated.",
    .examples = "lunfs upgrade /vm\n"
                "lunfs upgrade --enable /vm\n",
    .options = {CLI_OPTIONS({.name = "enable",
                             .help = "Enable them for good, and prepare the existing files"}),
                cli_json_options},
    .run = run_upgrade,
};
