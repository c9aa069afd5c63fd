// SPDX-License-Identifier: Apache-2.0
// lunfs allocate: space for all of a file, new or not, so that its disk never runs out of it. With
// --zeroed the LUN has zeroes there, too, and first writes are as fast as any.
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "base/host/path_beneath.h"
#include "base/text.h"
#include "fs/tool/tool.h"
#include "fs/tool/tool_file_job.h"

// What was made for nothing goes again.
static int give_up(const struct tool_file *file, bool is_new, int error)
{
    if (is_new)
        path_named_unlink(file->name);
    return tool_fail(TOOL_EXIT_FAILURE, "%s: %s", file->name,
                     error == ENOSPC   ? "the volume has less free space than that"
                     : error == EDQUOT ? "a quota allows less than that"
                                       : strerror(error));
}

static int allocate(struct tool_file *file, bool is_new, uint64_t bytes, bool is_zeroed)
{
    if (fallocate(file->descriptor, 0, 0, (off_t)bytes) != 0)
        return give_up(file, is_new, errno);
    if (!is_zeroed)
        return TOOL_EXIT_OK;
    if (fstat(file->descriptor, &file->found) != 0)
        return give_up(file, false, errno);
    return tool_file_work(file, "zero") ? TOOL_EXIT_OK : TOOL_EXIT_FAILURE;
}

int tool_allocate(const struct tool_verb *verb, int argc, char **argv)
{
    struct tool_options options;
    struct tool_file file;
    uint64_t bytes;
    int exit_code = tool_parse(verb, argc, argv, 2, 2, &options);
    if (exit_code >= 0)
        return exit_code;
    const char *name = options.arguments[0];
    if (!text_parse_size(options.arguments[1], &bytes) || bytes == 0 || bytes > INT64_MAX)
        return tool_fail(TOOL_EXIT_USAGE, "%s: no size; 40G is one", options.arguments[1]);
    bool is_new = access(name, F_OK) != 0;
    if (!tool_file_open(name, O_RDWR | O_CREAT, &file))
        return TOOL_EXIT_FAILURE;
    exit_code = allocate(&file, is_new, bytes, options.zeroed);
    close(file.descriptor);
    return exit_code;
}
