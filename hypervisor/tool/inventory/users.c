// SPDX-License-Identifier: Apache-2.0
// lunvm users: the VMs that use a file, for administrators and for `lunfs snapshot`.
#include <errno.h>
#include <string.h>
#include <sys/stat.h>

#include "base/cli/json.h"
#include "base/cli/table.h"
#include "base/json.h"
#include "base/text.h"
#include "hypervisor/tool/tool.h"
#include "hypervisor/vm/catalog/vm_uses.h"

static bool add_row(void *rows, const struct vm_use *use)
{
    struct json_object *row = json_append_object(rows);
    json_add_text(row, "vm", strrchr(use->vm, '/') + 1);
    json_add_text(row, "directory", use->vm);
    json_add_text(row, "use", vm_use_kind_name(use->kind));
    json_add_text(row, "file", use->file);
    json_add_text(row, "below", use->below);
    return true;
}

static void print_rows(struct json_object *rows)
{
    static const char *const columns[] = {"directory", "use", "file"};
    struct cli_table table;
    cli_table_init(&table, "VM\tUSE\tFILE");
    for (size_t i = 0; i < json_object_array_length(rows); i++) {
        struct json_object *row = json_object_array_get_idx(rows, i);
        for (size_t k = 0; k < sizeof(columns) / sizeof(columns[0]); k++)
            cli_table_add(&table, "%s", json_text_or(row, columns[k], NULL));
    }
    cli_table_finish(&table, stdout);
}

static int run_users(const struct cli_call *call)
{
    const struct vm_uses_query query = {.path = call->operands[0]};
    struct stat found;
    TEXT(why, 3 * PATH_MAX);
    if (lstat(query.path, &found) != 0)
        return tool_fail(code_of_errno(errno), "%s: %s", query.path, strerror(errno));
    struct json_object *rows = json_object_new_array();
    bool is_whole = vm_uses_find(&query, add_row, rows, &why);
    if (is_whole && cli_has(call, "json"))
        cli_json_print(rows);
    else if (is_whole && json_object_array_length(rows) == 0)
        tool_say("No VM uses %s.", query.path);
    else if (is_whole)
        print_rows(rows);
    json_object_put(rows);
    return is_whole ? TOOL_EXIT_OK : tool_fail_why(CODE_FAILED, &why);
}

const struct cli_command tool_users_command = {
    .name = "users",
    .operands = "PATH",
    .summary = "List the VMs that use a file, or any file in a directory",
    .notes = "Includes stopped VMs, and the parents of differencing disks.",
    .examples = "lunvm users /vm/templates/base.vhdx\n",
    .options = {cli_json_options},
    .run = run_users,
};
