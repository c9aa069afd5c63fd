// SPDX-License-Identifier: Apache-2.0
#include <errno.h>
#include <string.h>
#include <unistd.h>

#include "base/text.h"
#include "hypervisor/storage/backup.h"
#include "hypervisor/tool/tool.h"

static int write_out(struct vm *vm, const struct tool_options *options)
{
    struct section_stream to;
    TEXT(why, VM_PATH_BYTES + 300);
    if (isatty(STDOUT_FILENO))
        return tool_refuse(
            "standard output is a terminal: redirect the backup to a file or a pipe");
    section_stream_open(&to, STDOUT_FILENO, "the backup", &why);
    bool is_done =
        backup_write(vm, options->second, options->since, &to) &&
        (fsync(to.file) == 0 || errno == EINVAL || section_stream_fail(&to, "%s", strerror(errno)));
    section_stream_close(&to);
    return is_done ? TOOL_EXIT_OK : tool_fail("%s", why.bytes);
}

static int run_backup(const struct cli_call *call)
{
    return tool_on_vm(call, write_out);
}

static int run_unpack(const struct cli_call *call)
{
    struct tool_options options;
    struct section_stream from;
    TEXT(why, PATH_MAX + 500);
    int status = tool_parse(call, &options);
    if (status >= 0)
        return status;
    section_stream_open(&from, STDIN_FILENO, "the backup", &why);
    bool is_done = backup_unpack(&from, options.target);
    section_stream_close(&from);
    return is_done ? TOOL_EXIT_OK : tool_fail("%s", why.bytes);
}

// --- command line --------------------------------------------------------------------------------

static const struct cli_option backup_options[] = {
    {.name = "since",
     .value = "SNAPSHOT",
     .id = TOOL_OPTION_SINCE,
     .help = "Read and write only what has changed since this snapshot"},
    {0},
};

const struct cli_command tool_backup_command = {
    .name = "backup",
    .operands = "NAME SNAPSHOT",
    .summary = "Write a backup of a snapshot to standard output",
    .examples = "lunvm backup web tue --since mon | ssh vault lunvm unpack /backup/web\n",
    .options = {backup_options},
    .run = run_backup,
};

const struct cli_command tool_unpack_command = {
    .name = "unpack",
    .operands = "NEW",
    .summary = "Create a VM from a backup on standard input",
    .notes = "Unpack a backup made with --since into the VM that holds the earlier one.",
    .examples = "lunvm unpack web < mon && lunvm unpack web < tue\n",
    .options = {tool_outcome_options},
    .run = run_unpack,
};
