// SPDX-License-Identifier: Apache-2.0
// lunvm trash: the VMs that were deleted.
#include <stdio.h>
#include <string.h>
#include <time.h>

#include "base/cli/json.h"
#include "base/cli/table.h"
#include "base/json.h"
#include "base/text.h"
#include "hypervisor/operations/deleting/undelete.h"
#include "hypervisor/tool/tool.h"
#include "hypervisor/vm/trash/trash.h"

enum { WHY_BYTES = 3 * PATH_MAX, WORD_BYTES = 32, MS_PER_S = 1000 };

static void describe(const struct trash_entry *entry, struct json_object *row)
{
    TEXT(directory, 2 * PATH_MAX);
    text_add(&directory, "%s%s", entry->volume, entry->place);
    json_add_text(row, "name", basename(entry->place));
    json_add_text(row, "id", entry->vm_id);
    json_add_text(row, "directory", directory.bytes);
    json_add_number(row, "deleted_ms", entry->deleted_s * MS_PER_S);
    json_add_number(row, "expires_ms", (entry->deleted_s + TRASH_KEEP_S) * MS_PER_S);
    json_add_number(row, "allocated_bytes", entry->bytes);
}

static void print(struct json_object *rows)
{
    struct cli_table table;
    cli_table_init(&table, "NAME\tDELETED\t>SIZE\tID\tDIRECTORY");
    for (size_t i = 0; i < json_length(rows); i++) {
        struct json_object *row = json_at(rows, i);
        time_t deleted = (time_t)(json_number(row, "deleted_ms") / MS_PER_S);
        char date[WORD_BYTES] = "";
        struct tm local;
        TEXT(size, WORD_BYTES);
        if (localtime_r(&deleted, &local) != NULL)
            (void)strftime(date, sizeof(date), "%F %R", &local);
        text_add_size(&size, json_number(row, "allocated_bytes"));
        cli_table_add(&table, "%s", json_text(row, "name"));
        cli_table_add(&table, "%s", date);
        cli_table_add(&table, "%s", size.bytes);
        cli_table_add(&table, "%s", json_text(row, "id"));
        cli_table_add(&table, "%s", json_text(row, "directory"));
    }
    cli_table_finish(&table, stdout);
}

static int run_list(const struct cli_call *call)
{
    CLEANUP_JSON struct json_object *rows = json_object_new_array();
    TRASH_ENTRIES(entries);
    TEXT(why, WHY_BYTES);
    if (!undelete_list(&entries, &why) && entries.count == 0)
        return tool_fail_why(CODE_FAILED, &why);
    for (size_t i = 0; i < entries.count; i++)
        describe((const struct trash_entry *)entries.items + i, json_append_object(rows));
    if (cli_has(call, "json"))
        cli_json_print(rows);
    else
        print(rows);
    if (why.length > 0)
        tool_warn("warning: some VMs may be missing: %s", why.bytes);
    return TOOL_EXIT_OK;
}

static int run_restore(const struct cli_call *call)
{
    struct tool_options options;
    char directory[PATH_MAX];
    TEXT(why, WHY_BYTES);
    int status = tool_parse(call, &options);
    if (status != CLI_CONTINUE)
        return status;
    bool is_done =
        undelete_run(options.target, cli_value(call, "name"), directory, &tool_remarks, &why);
    if (*directory != '\0')
        tool_outcome_add("directory", json_object_new_string(directory));
    if (is_done)
        tool_say("restored %s", directory);
    return tool_conclude(is_done, CODE_CHANGE, &why);
}

static int run_give_up(const struct cli_call *call)
{
    struct tool_options options;
    TEXT(why, WHY_BYTES);
    int status = tool_parse(call, &options);
    if (status != CLI_CONTINUE)
        return status;
    const char *wish = call->operand_count > 0 ? call->operands[0] : NULL;
    return tool_conclude(undelete_give_up(wish, &tool_remarks, &why), CODE_CHANGE, &why);
}

// --- command line --------------------------------------------------------------------------------

static const struct cli_command list_command = {
    .name = "list",
    .summary = "List the deleted VMs that can be restored",
    .examples = "lunvm trash list\n",
    .options = {cli_json_options},
    .run = run_list,
};

static const struct cli_command restore_command = {
    .name = "restore",
    .operands = "VM",
    .summary = "Bring a deleted VM back, with its snapshots and settings",
    .notes = "VM is its name, its ID or its former directory. It stays off.",
    .examples = "lunvm trash restore web\nlunvm trash restore web --name web-old\n",
    .options = {CLI_OPTIONS({.name = "name",
                             .value = "NAME",
                             .help = "Give it this name (default: its former one)"}),
                tool_outcome_options},
    .run = run_restore,
};

static const struct cli_command delete_command = {
    .name = "delete",
    .operands = "VM",
    .summary = "Delete a VM of the trash for good",
    .notes = "VM is its name, its ID or its former directory.",
    .examples = "lunvm trash delete web\n",
    .options = {tool_outcome_options},
    .run = run_give_up,
};

static const struct cli_command empty_command = {
    .name = "empty",
    .summary = "Delete all VMs of the trash for good, on all volumes",
    .examples = "lunvm trash empty\n",
    .options = {tool_outcome_options},
    .run = run_give_up,
};

const struct cli_command tool_trash_command = {
    .name = "trash",
    .summary = "List and restore deleted VMs",
    .subcommands = CLI_COMMANDS(&list_command, &restore_command, &delete_command, &empty_command),
};
