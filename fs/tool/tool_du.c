// SPDX-License-Identifier: Apache-2.0
// lunfs du: what files take, by whether others have the same blocks.
#include <errno.h>
#include <fcntl.h>
#include <fts.h>
#include <stdio.h>
#include <string.h>
#include <sys/ioctl.h>
#include <unistd.h>

#include "base/escape.h"
#include "base/host/path_beneath.h"
#include "base/json.h"
#include "base/text.h"
#include "fs/client/tool.h"
#include "fs/control/status_volume.h"
#include "fs/protocol/clone_request.h"

static const char *explain(int error)
{
    if (error == -EAGAIN)
        return "a host cannot reach the LUN: try again when it has recovered or has been fenced";
    return error == -ENOTTY ? "another file system is mounted here"
                            : path_beneath_error_text(error);
}

static int ask(const char *file, struct lunfs_usage *usage)
{
    int descriptor = path_named_open(file, O_RDONLY | O_NOFOLLOW, 0);
    int result = descriptor >= 0 ? ioctl(descriptor, LUNFS_IOC_USAGE, usage) : -1;
    if (result != 0)
        tool_fail(0, "%s: %s", file, explain(-errno));
    if (descriptor >= 0)
        close(descriptor);
    return result;
}

static void show(const char *file, const struct lunfs_usage *usage, struct json_object *rows)
{
    if (rows == NULL) {
        escape_printf("%16llu %16llu  %s\n", (unsigned long long)usage->exclusive_bytes,
                      (unsigned long long)usage->shared_bytes, file);
        return;
    }
    struct json_object *row = json_append_object(rows);
    json_add_text(row, "file", file);
    json_add_number(row, "exclusive_bytes", usage->exclusive_bytes);
    json_add_number(row, "shared_bytes", usage->shared_bytes);
}

// All regular files below the arguments; how many could not be asked for.
static unsigned walk(char **paths, struct json_object *rows, struct lunfs_usage *total)
{
    FTS *tree = fts_open(paths, FTS_PHYSICAL | FTS_NOCHDIR, NULL);
    FTSENT *entry;
    unsigned failed = tree == NULL;
    while (tree != NULL && (entry = fts_read(tree)) != NULL) {
        struct lunfs_usage usage;
        if (entry->fts_info == FTS_NS || entry->fts_info == FTS_DNR || entry->fts_info == FTS_ERR) {
            tool_fail(0, "%s: %s", entry->fts_path, strerror(entry->fts_errno));
            failed++;
        }
        if (entry->fts_info != FTS_F)
            continue;
        if (ask(entry->fts_path, &usage) != 0) {
            failed++;
            continue;
        }
        show(entry->fts_path, &usage, rows);
        total->exclusive_bytes += usage.exclusive_bytes;
        total->shared_bytes += usage.shared_bytes;
    }
    if (tree != NULL)
        fts_close(tree);
    return failed;
}

static int run_du(const struct cli_call *call)
{
    struct lunfs_usage total = {0, 0};
    TEXT(why, 512);
    for (int i = 0; i < call->operand_count; i++) {
        struct tool_target target;
        if (!tool_target_of_file(call->operands[i], &target, &why))
            return tool_fail(TOOL_EXIT_FAILURE, "%s", why.bytes);
    }
    struct json_object *rows = cli_has(call, "json") ? json_object_new_array() : NULL;
    if (!cli_has(call, "json"))
        printf("%16s %16s\n", "exclusive bytes", "shared bytes");
    unsigned failed = walk(call->operands, rows, &total);
    if (cli_has(call, "json"))
        tool_print_json(rows);
    else
        show("total", &total, NULL);
    return failed == 0 ? TOOL_EXIT_OK : TOOL_EXIT_FAILURE;
}

const struct cli_command tool_du_command = {
    .name = "du",
    .operands = "FILE|DIRECTORY...",
    .summary = "Show the exclusive and shared space of files",
    .examples = "lunfs du /vm/guests\n",
    .options = {cli_json_options},
    .run = run_du,
};
