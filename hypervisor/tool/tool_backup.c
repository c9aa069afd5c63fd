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
        return tool_refuse("standard output",
                           "is a terminal: send the backup to a file, or a program");
    section_stream_open(&to, STDOUT_FILENO, "the backup", &why);
    bool is_done =
        backup_write(vm, options->second, options->since, &to) &&
        (fsync(to.file) == 0 || errno == EINVAL || section_stream_fail(&to, "%s", strerror(errno)));
    section_stream_close(&to);
    return is_done ? TOOL_EXIT_OK : tool_fail("%s", why.bytes);
}

int tool_backup(const struct tool_verb *verb, int argc, char **argv)
{
    return tool_on_vm(verb, argc, argv, write_out);
}

int tool_unpack(const struct tool_verb *verb, int argc, char **argv)
{
    struct tool_options options;
    struct section_stream from;
    TEXT(why, PATH_MAX + 500);
    int status = tool_parse(verb, argc, argv, &options);
    if (status >= 0)
        return status;
    section_stream_open(&from, STDIN_FILENO, "the backup", &why);
    bool is_done = backup_unpack(&from, options.target);
    section_stream_close(&from);
    return is_done ? TOOL_EXIT_OK : tool_fail("%s", why.bytes);
}
