// SPDX-License-Identifier: Apache-2.0
// lunvm disk: the disks that a VM owns.
#include <stdio.h>

#include "base/cli/json.h"
#include "base/cli/table.h"
#include "base/json.h"
#include "base/text.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/operations/deleting/delete.h"
#include "hypervisor/storage/disk_capacity.h"
#include "hypervisor/tool/tool.h"
#include "hypervisor/vm/catalog/vm_disks.h"

enum { WHY_BYTES = 3 * PATH_MAX };

static void describe(struct json_object *row, const struct vm_disk *disk)
{
    uint64_t bytes;
    json_add_text(row, "id", disk->id);
    json_add_text(row, "file", disk->path);
    json_add_flag(row, "attached", disk->index >= 0);
    json_add_flag(row, "outside", disk->place != VM_DISK_INSIDE);
    if (disk_capacity(disk->path, &bytes) == 0)
        json_add_number(row, "capacity_bytes", bytes);
    else
        json_add_text(row, "capacity_bytes", NULL);
}

static void print(struct json_object *rows)
{
    struct cli_table table;
    cli_table_init(&table, "ID\tSTATE\t>CAPACITY\tFILE");
    for (size_t i = 0; i < json_length(rows); i++) {
        struct json_object *row = json_at(rows, i);
        TEXT(size, 32);
        text_add_size(&size, json_number(row, "capacity_bytes"));
        cli_table_add(&table, "%s", json_text(row, "id"));
        cli_table_add(&table, "%s", json_flag(row, "attached") ? "attached" : "unused");
        cli_table_add(&table, "%s",
                      json_number(row, "capacity_bytes") != 0 ? size.bytes : "unknown");
        cli_table_add(&table, "%s", json_text(row, "file"));
    }
    cli_table_finish(&table, stdout);
}

static int list(struct vm *vm, const struct tool_options *options)
{
    VM_DISKS(disks);
    TEXT(why, WHY_BYTES);
    CLEANUP_JSON struct json_object *rows = json_object_new_array();
    if (!vm_disks_read(vm, &disks, &why))
        return tool_fail_why(CODE_FAILED, &why);
    for (size_t i = 0; i < disks.count; i++)
        describe(json_append_object(rows), &disks.each[i]);
    if (options->json)
        cli_json_print(rows);
    else
        print(rows);
    return TOOL_EXIT_OK;
}

enum { DELETE, RELEASE };

static int take_away(struct vm *vm, const struct tool_options *options)
{
    TEXT(why, WHY_BYTES);
    return delete_disk(vm, options->second, options->call->command->id == RELEASE, &why)
               ? TOOL_EXIT_OK
               : tool_fail_why(CODE_CHANGE, &why);
}

static int run_list(const struct cli_call *call)
{
    return tool_on_vm(call, list);
}

static int run_take_away(const struct cli_call *call)
{
    return tool_on_vm(call, take_away);
}

// --- command line --------------------------------------------------------------------------------

static const struct cli_command list_command = {
    .name = "list",
    .operands = "NAME",
    .summary = "List the disks of a VM, attached and unused",
    .examples = "lunvm disk list web\n",
    .options = {cli_json_options},
    .run = run_list,
};

static const struct cli_command delete_command = {
    .name = "delete",
    .operands = "NAME DISK",
    .summary = "Delete an unused disk",
    .notes = "DISK is its ID, path or file name. Snapshots keep their copies of it.",
    .examples = "lunvm disk delete web disk1.raw\n",
    .options = {tool_outcome_options},
    .run = run_take_away,
    .id = DELETE,
};

static const struct cli_command release_command = {
    .name = "release",
    .operands = "NAME DISK",
    .summary = "Give up an unused disk outside the VM's directory, and keep its file",
    .notes = "Later snapshots and backups of the VM lack it.",
    .examples = "lunvm disk release web /vm/images/data.raw\n",
    .options = {tool_outcome_options},
    .run = run_take_away,
    .id = RELEASE,
};

const struct cli_command tool_disk_command = {
    .name = "disk",
    .summary = "Manage the disks of a VM",
    .subcommands = CLI_COMMANDS(&list_command, &tool_disk_add_command, &tool_resize_command,
                                &tool_move_storage_command, &tool_disk_detach_command,
                                &delete_command, &release_command),
};
