// SPDX-License-Identifier: Apache-2.0
// `lunvm catalog files`, `extract`, `open` and `close`.
#include <fcntl.h>
#include <signal.h>
#include <string.h>
#include <sys/mman.h>

#include "base/cleanup.h"
#include "base/cli/table.h"
#include "base/cli/value.h"
#include "base/host/child.h"
#include "base/host/path_beneath.h"
#include "base/json.h"
#include "base/text.h"
#include "hypervisor/manage/guest_files/guest_files.h"
#include "hypervisor/tool/backup/backup_work.h"
#include "hypervisor/tool/tool.h"
#include "hypervisor/vm/files/new_file.h"

enum { MS_PER_S = 1000, IDLE_MS = 600 * MS_PER_S, IDLE_MS_MAX = 24 * 3600 * MS_PER_S };

static const char *path_of(const struct cli_call *call)
{
    return call->operand_count > 2 ? call->operands[2] : "";
}

// Completes the request from the operands. `result`, unless NULL, gets the warning too.
static int ask(const struct cli_call *call, struct guest_request request,
               struct json_object *result)
{
    TEXT(why, WORK_WHY_BYTES);
    request.place = call->operands[0];
    request.backup = call->operands[1];
    request.path = path_of(call);
    if (!guest_files_request(&request, &why))
        return tool_fail_why(CODE_BACKUP, &why);
    if (why.length > 0)
        tool_warn("warning: %s", why.bytes);
    if (result != NULL)
        json_add_text(result, "warning", why.length > 0 ? why.bytes : NULL);
    return TOOL_EXIT_OK;
}

int work_catalog_open(const struct cli_call *call)
{
    static const struct value_rule rule = {.name = "idle time",
                                           .example = "30min",
                                           .min = MS_PER_S,
                                           .max = IDLE_MS_MAX,
                                           .step = MS_PER_S};
    uint64_t idle_ms = IDLE_MS;
    TEXT(why, VALUE_WHY_BYTES);
    if (cli_has(call, "idle") &&
        !value_parse_duration(cli_value(call, "idle"), &rule, &idle_ms, &why))
        return tool_refuse("%s", why.bytes);
    return ask(call,
               (struct guest_request){
                   .verb = "open", .output = -1, .idle_s = (unsigned)(idle_ms / MS_PER_S)},
               NULL);
}

int work_catalog_close(const struct cli_call *call)
{
    return ask(call, (struct guest_request){.verb = "close", .output = -1}, NULL);
}

// --- files ---------------------------------------------------------------------------------------

static void add_file_system_row(struct cli_table *table, struct json_object *row)
{
    cli_table_add(table, "/%s", json_text(row, "name"));
    cli_table_add(table, "%s", json_text(row, "format"));
    cli_table_add_size(table, json_number(row, "size_bytes"));
    cli_table_add(table, "%s", json_text(row, "label"));
}

static void add_file_row(struct cli_table *table, struct json_object *row)
{
    const char *target = json_text(row, "target");
    cli_table_add(table, "%s", json_text(row, "type"));
    cli_table_add(table, "%04llo", json_number(row, "mode"));
    cli_table_add(table, "%llu:%llu", json_number(row, "uid"), json_number(row, "gid"));
    cli_table_add_size(table, json_number(row, "size_bytes"));
    work_add_time_cell(table, json_number(row, "modified"));
    cli_table_add(table, "%s%s%s", json_text(row, "name"), *target != '\0' ? " -> " : "", target);
}

int work_catalog_files(const struct cli_call *call)
{
    const char *path = path_of(call);
    CLEANUP_JSON struct json_object *result = json_object_new_object();
    CLEANUP_CLOSE int listing = memfd_create("listing", MFD_CLOEXEC);
    if (listing < 0)
        return tool_fail(code_of_errno(errno), "cannot keep the listing: %s", strerror(errno));
    const struct guest_request request = {
        .verb = "list", .output = listing, .needs_open = cli_has(call, "if-open")};
    int status = ask(call, request, result);
    if (status != TOOL_EXIT_OK)
        return status;
    struct json_object *rows = child_read_json(listing);
    if (rows == NULL)
        return tool_fail(CODE_HOST_RESOURCES, "%s has too many entries to list", path);
    json_object_object_add(result, "entries", rows);
    if (path[strspn(path, "/")] == '\0')
        return work_print(call, result, rows, "PATH\tFORMAT\t>SIZE\tLABEL", add_file_system_row);
    return work_print(call, result, rows, "TYPE\tMODE\tOWNER\t>SIZE\tMODIFIED\tNAME", add_file_row);
}

// --- extract -------------------------------------------------------------------------------------

static int extract(const struct cli_call *call, int output)
{
    const struct guest_request request = {.verb = cli_has(call, "tar") ? "tar" : "file",
                                          .output = output,
                                          .needs_open = cli_has(call, "if-open")};
    (void)signal(SIGPIPE, SIG_IGN); // a reader that leaves early must not prevent the event
    return ask(call, request, NULL);
}

static int fail_on(const char *path, int error)
{
    return tool_fail(code_of_errno(error), "%s: %s", path, path_beneath_error_text(-error));
}

static int extract_to_file(const struct cli_call *call, const char *path)
{
    struct new_file file;
    if (faccessat(AT_FDCWD, path, F_OK, AT_SYMLINK_NOFOLLOW) == 0)
        return tool_fail(CODE_EXISTS, "%s already exists; --output needs the name of a new file",
                         path);
    int status = new_file_open(&file, path) ? extract(call, file.descriptor) : fail_on(path, errno);
    if (status == TOOL_EXIT_OK && !new_file_publish(&file, false))
        status = fail_on(path, errno);
    new_file_close(&file);
    return status;
}

int work_catalog_extract(const struct cli_call *call)
{
    const char *output = cli_value(call, "output");
    if (output != NULL && strcmp(output, "-") != 0)
        return extract_to_file(call, output);
    if (isatty(STDOUT_FILENO))
        return tool_refuse("a guest's file is not written to a terminal; use --output or a pipe");
    return extract(call, STDOUT_FILENO);
}
