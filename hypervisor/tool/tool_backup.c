// SPDX-License-Identifier: Apache-2.0
#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <unistd.h>

#include "base/host/path_beneath.h"
#include "base/text.h"
#include "hypervisor/files/new_file.h"
#include "hypervisor/storage/backup.h"
#include "hypervisor/tool/tool.h"

// Closes `file`.
static bool write_to(int file, const struct vm *vm, const struct tool_options *options,
                     struct text *why)
{
    struct section_stream to;
    section_stream_open(&to, file, "the backup", why);
    bool is_done =
        backup_write(vm, options->second, options->since, &to) &&
        (fsync(to.file) == 0 || errno == EINVAL || section_stream_fail(&to, "%s", strerror(errno)));
    section_stream_close(&to);
    return is_done;
}

static int refuse_output(const char *path, int error)
{
    if (error == EEXIST)
        return tool_fail("%s already exists; remove it, or choose another name", path);
    return tool_fail("%s: %s", path, path_beneath_error_text(-error));
}

static int write_file(const char *path, const struct vm *vm, const struct tool_options *options)
{
    struct new_file file;
    struct stat found;
    TEXT(why, VM_PATH_BYTES + 300);
    if (lstat(path, &found) == 0) // not only after hours of copying
        return refuse_output(path, EEXIST);
    bool is_done = new_file_open(&file, path) &&
                   write_to(fcntl(file.descriptor, F_DUPFD_CLOEXEC, 0), vm, options, &why) &&
                   new_file_publish(&file, false);
    int error = errno;
    new_file_close(&file);
    if (is_done)
        return TOOL_EXIT_OK;
    return why.length > 0 ? tool_fail("%s", why.bytes) : refuse_output(path, error);
}

static int write_out(struct vm *vm, const struct tool_options *options)
{
    const char *output = cli_value(options->call, "output");
    TEXT(why, VM_PATH_BYTES + 300);
    if (output != NULL && strcmp(output, "-") != 0)
        return write_file(output, vm, options);
    if (cli_has(options->call, "json"))
        return tool_refuse("--json needs --output FILE, because the backup uses standard output");
    if (isatty(STDOUT_FILENO))
        return tool_refuse(
            "standard output is a terminal: redirect the backup to a file or a pipe");
    return write_to(STDOUT_FILENO, vm, options, &why) ? TOOL_EXIT_OK : tool_fail("%s", why.bytes);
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
    const char *input = cli_value(call, "input");
    bool is_file = input != NULL && strcmp(input, "-") != 0;
    int file = is_file ? path_named_open(input, O_RDONLY, 0) : STDIN_FILENO;
    if (file < 0)
        return tool_fail("%s: %s", input, path_beneath_error_text(file));
    section_stream_open(&from, file, is_file ? input : "the backup", &why);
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
    {.name = "output",
     .letters = "o",
     .value = "FILE",
     .help = "Write to a new file, which appears only when the backup is complete"},
    {0},
};

static const struct cli_option unpack_options[] = {
    {.name = "input", .letters = "i", .value = "FILE", .help = "Read the backup from a file"},
    {0},
};

const struct cli_command tool_backup_command = {
    .name = "backup",
    .operands = "NAME SNAPSHOT",
    .summary = "Write a backup of a snapshot to a file or standard output",
    .examples = "lunvm backup web tue --since mon | ssh vault lunvm unpack /backup/web\n",
    .options = {backup_options, tool_outcome_options},
    .run = run_backup,
};

const struct cli_command tool_unpack_command = {
    .name = "unpack",
    .operands = "NEW",
    .summary = "Create a VM from a backup in a file or on standard input",
    .notes = "Unpack a backup made with --since into the VM that holds the earlier one.",
    .examples = "lunvm unpack web < mon && lunvm unpack web < tue\n",
    .options = {unpack_options, tool_outcome_options},
    .run = run_unpack,
};
