// SPDX-License-Identifier: Apache-2.0
#include <stdio.h>
#include <string.h>

#include "base/cli/json.h"
#include "base/cli/table.h"
#include "base/escape.h"
#include "base/json.h"
#include "base/text.h"
#include "hypervisor/operations/snapshots/revert.h"
#include "hypervisor/operations/snapshots/snapshot_take.h"
#include "hypervisor/tool/tool_power.h"
#include "hypervisor/vm/catalog/snapshot.h"
#include "hypervisor/vm/catalog/snapshot_tree.h"
#include "hypervisor/vm/program.h"

static int create(struct vm *vm, const struct tool_options *options)
{
    const char *id = cli_value(options->call, "id");
    const struct copy_wish memory = tool_copy_wish(options);
    const struct snapshot_wish wish = {.name = options->second,
                                       .description = cli_value(options->call, "description"),
                                       .memory = tool_is_given(options, "memory") ? &memory : NULL,
                                       .is_state = tool_is_given(options, "as-state")};
    struct snapshot_result result;
    TEXT(why, TOOL_POWER_WHY_BYTES);
    if (id != NULL && strcmp(id, vm->id) != 0)
        return tool_fail(CODE_BUSY, "%s: another command has replaced this VM; try again",
                         vm->directory);
    bool is_done = snapshot_take(vm, &wish, &result, &tool_remarks, &why);
    if (result.has_disks_only)
        tool_outcome_add("crash_consistent", json_object_new_boolean(result.is_crash_consistent));
    return tool_conclude(is_done, CODE_SNAPSHOT, &why);
}

static int describe(struct vm *vm, const struct tool_options *options)
{
    TEXT(why, TOOL_POWER_WHY_BYTES);
    return tool_conclude(snapshot_describe(vm, options->second, options->third, &why),
                         CODE_SNAPSHOT, &why);
}

// The time, and the space if that was counted.
static void add_figures(struct text *text, struct json_object *row)
{
    TEXT(size, 32);
    text_add_size(&size, json_number(row, "exclusive_bytes"));
    text_add(text, "%s", json_text(row, "made"));
    if (json_object_object_get_ex(row, "exclusive_bytes", NULL))
        text_add(text, "  %10s", size.bytes);
}

static void print_snapshots(struct json_object *rows)
{
    struct cli_table table;
    cli_table_init(&table, "\t\t");
    for (size_t i = 0; i < json_object_array_length(rows); i++) {
        struct json_object *row = json_object_array_get_idx(rows, i);
        bool has_memory = json_flag(row, "memory");
        TEXT(figures, 80);
        add_figures(&figures, row);
        cli_table_add(&table, "%s", figures.bytes);
        cli_table_add(&table, "%s", has_memory ? "memory" : "disks");
        cli_table_add(&table, "%s", json_text_or(row, "name", NULL));
    }
    cli_table_finish(&table, stdout);
}

// Each snapshot has one parent, so a cycle in an edited file is never reached from the top.
// NOLINTNEXTLINE(misc-no-recursion): as deep as the snapshots are many
static void print_tree(struct json_object *rows, const char *parent, int depth)
{
    for (size_t i = 0; i < json_length(rows); i++) {
        struct json_object *row = json_at(rows, i);
        const char *description = json_text(row, "description");
        if (strcmp(json_text(row, "parent"), parent) != 0)
            continue;
        TEXT(figures, 80);
        add_figures(&figures, row);
        escape_printf("%s  %*s%s%s%s%.*s\n", figures.bytes, 2 * depth, "", json_text(row, "name"),
                      json_flag(row, "current") ? " (current)" : "",
                      *description != '\0' ? ": " : "", (int)strcspn(description, "\n"),
                      description);
        print_tree(rows, json_text(row, "name"), depth + 1);
    }
}

static int list(struct vm *vm, const struct tool_options *options)
{
    const char *space = tool_is_given(options, "space") ? "--space" : NULL;
    const char *const arguments[] = {"lunfs",  "snapshot", "list", vm->directory,
                                     "--json", space,      NULL};
    struct json_object *rows = program_ask(arguments);
    if (rows == NULL)
        return tool_fail(CODE_PROGRAM_FAILED, "%s: cannot list its snapshots", vm->name);
    for (size_t i = 0; i < json_object_array_length(rows); i++) {
        struct json_object *row = json_object_array_get_idx(rows, i);
        const char *name = json_text_or(row, "name", NULL);
        json_add_flag(row, "memory", snapshot_has(vm, name, SNAPSHOT_STATE));
    }
    TEXT(why, PATH_MAX + 300);
    if (!snapshot_tree_annotate(vm, rows, &why)) {
        json_object_put(rows);
        return tool_fail_why(CODE_FILE, &why);
    }
    if (options->json)
        cli_json_print(rows);
    else if (tool_is_given(options, "tree"))
        print_tree(rows, "", 0);
    else
        print_snapshots(rows);
    json_object_put(rows);
    return TOOL_EXIT_OK;
}

static int revert(struct vm *vm, const struct tool_options *options)
{
    const struct revert_wish wish = {options->second, tool_start_wish(options),
                                     .stays_here = tool_is_given(options, "here")};
    TEXT(why, TOOL_POWER_WHY_BYTES);
    return tool_conclude(revert_run(vm, &wish, &tool_remarks, &why), CODE_SNAPSHOT, &why);
}

static int remove_one(struct vm *vm, const struct tool_options *options)
{
    TEXT(why, TOOL_POWER_WHY_BYTES);
    return tool_conclude(snapshot_remove(vm, options->second, &why), CODE_SNAPSHOT, &why);
}

static int run_snapshot_create(const struct cli_call *call)
{
    return tool_on_vm(call, create);
}

static int run_snapshot_describe(const struct cli_call *call)
{
    return tool_on_vm(call, describe);
}

static int run_snapshot_list(const struct cli_call *call)
{
    return tool_on_vm(call, list);
}

static int run_snapshot_revert(const struct cli_call *call)
{
    return tool_on_vm(call, revert);
}

static int run_snapshot_delete(const struct cli_call *call)
{
    return tool_on_vm(call, remove_one);
}

// --- command line --------------------------------------------------------------------------------

static const struct cli_option snapshot_create_options[] = {
    {.name = "id",
     .value = "ID",
     .help = "For schedules: refuse a VM that has another ID (rule 99)",
     .is_hidden = true},
    {.name = "memory", .help = "Include the memory, so that a revert continues the guest"},
    {.name = "as-state",
     .help = "As replication takes it: no freeze, no event, and no place in the tree"},
    {.name = "description", .value = "TEXT", .help = "What it is for, in up to 1,000 bytes"},
    {0},
};

static const struct cli_command create_command = {
    .name = "create",
    .operands = "NAME SNAPSHOT",
    .summary = "Take a snapshot of all disks of a VM",
    .notes = "Without --memory, the guest's file systems are frozen for the snapshot if its agent "
             "answers. --downtime, --bandwidth and --compress apply to --memory.",
    .examples = "lunvm snapshot create web before-update --memory\n",
    .options = {snapshot_create_options, tool_copy_options, tool_outcome_options},
    .run = run_snapshot_create,
};

static const struct cli_command list_command = {
    .name = "list",
    .operands = "NAME",
    .summary = "List the snapshots of a VM",
    .examples = "lunvm snapshot list web\n",
    .options = {CLI_OPTIONS(
                    {.name = "tree", .help = "Show each below its parent, with its description"},
                    {.name = "space", .help = "Show how much space deleting each one would free"}),
                cli_json_options},
    .run = run_snapshot_list,
};

static const struct cli_command describe_command = {
    .name = "describe",
    .operands = "NAME SNAPSHOT TEXT",
    .summary = "Replace the description of a snapshot",
    .examples = "lunvm snapshot describe web before-update 'Keep until March'\n",
    .options = {tool_outcome_options},
    .run = run_snapshot_describe,
};

static const struct cli_command revert_command = {
    .name = "revert",
    .operands = "NAME SNAPSHOT",
    .summary = "Revert a VM to a snapshot",
    .notes = "Everything written since the snapshot is lost. If the snapshot includes memory, a "
             "stopped VM continues on this node.",
    .examples = "lunvm snapshot revert web before-update --force\n",
    .options = {CLI_OPTIONS(
                    {.name = "force",
                     .help =
                         "If the VM is running, power it off first, and run it again on its host"},
                    {.name = "here",
                     .help = "Do not pass the command to another host",
                     .is_hidden = true}),
                tool_restore_options, tool_outcome_options},
    .run = run_snapshot_revert,
    .needs_own_program = true,
};

static const struct cli_command delete_command = {
    .name = "delete",
    .operands = "NAME SNAPSHOT",
    .summary = "Delete a snapshot",
    .notes = "Other snapshots do not depend on it.",
    .examples = "lunvm snapshot delete web before-update\n",
    .options = {tool_outcome_options},
    .run = run_snapshot_delete,
};

const struct cli_command tool_snapshot_command = {
    .name = "snapshot",
    .summary = "Manage snapshots of a VM",
    .subcommands = CLI_COMMANDS(&create_command, &list_command, &describe_command, &revert_command,
                                &delete_command),
};
