// SPDX-License-Identifier: Apache-2.0
// lunfs allocate: space for all of a file, new or not, so that its disk never runs out of it. With
// --zeroed the LUN has zeroes there, too, and first writes are as fast as any.
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "base/cli/value.h"
#include "base/host/path_beneath.h"
#include "base/text.h"
#include "fs/client/tool.h"
#include "fs/client/tool_file_job.h"
#include "vhd/host/name.h"

// What was made for nothing goes again.
static int give_up(const struct tool_file *file, bool is_new, int error)
{
    if (is_new)
        path_named_unlink(file->name);
    return tool_fail(
        TOOL_EXIT_FAILURE, "%s: %s", file->name,
        error == ENOSPC ? "not enough free space on the volume"
        : error == ETXTBSY
            ? "a node that was writing it has failed, and may return for its last writes"
        : error == EDQUOT ? "the size exceeds a quota (see 'lunfs quota report')"
                          : strerror(error));
}

static int allocate(struct tool_file *file, bool is_new, uint64_t bytes, bool is_zeroed)
{
    if (file->found.st_size > 0 && bytes > (uint64_t)file->found.st_size &&
        vhd_format_of_name(file->name) == VHD_FORMAT_VHD)
        return tool_fail(TOOL_EXIT_FAILURE,
                         "%s: a VHD image must end with its footer; use `lunvhd resize`",
                         file->name);
    if (fallocate(file->descriptor, 0, 0, (off_t)bytes) != 0)
        return give_up(file, is_new, errno);
    if (!is_zeroed)
        return TOOL_EXIT_OK;
    if (fstat(file->descriptor, &file->found) != 0)
        return give_up(file, false, errno);
    return tool_file_work(file, "zero", NULL, NULL) ? TOOL_EXIT_OK : TOOL_EXIT_FAILURE;
}

// A relative size counts from the file's size, so the size is parsed again once the file is open.
static bool parse_size(const struct cli_call *call, uint64_t current_bytes, uint64_t *bytes)
{
    const struct value_rule rule = {.example = "40G", .min = 1, .max = INT64_MAX};
    TEXT(why, VALUE_WHY_BYTES);
    bool is_valid = value_parse_new_size(call->operands[1], &rule, current_bytes, bytes, &why);
    if (!is_valid)
        cli_refuse(call, "%s", why.bytes);
    return is_valid;
}

static int run_allocate(const struct cli_call *call)
{
    struct tool_file file;
    uint64_t bytes;
    const char *name = call->operands[0];
    if (!parse_size(call, 0, &bytes))
        return TOOL_EXIT_USAGE;
    bool is_new = access(name, F_OK) != 0;
    if (!tool_file_open(name, O_WRONLY | O_CREAT, &file))
        return TOOL_EXIT_FAILURE;
    int exit_code = parse_size(call, (uint64_t)file.found.st_size, &bytes)
                        ? allocate(&file, is_new, bytes, cli_has(call, "zeroed"))
                        : TOOL_EXIT_USAGE;
    close(file.descriptor);
    return exit_code;
}

static const struct cli_option allocate_options[] = {
    {.name = "zeroed",
     .help = "Also write zeros, so that first writes run at full speed",
     .details = "The LUN writes the zeros itself if it can."},
    {0},
};

const struct cli_command tool_allocate_command = {
    .name = "allocate",
    .operands = "FILE SIZE",
    .summary = "Create or extend a file with all of its space allocated",
    .notes = "SIZE is the new size, or +SIZE to add that much.",
    .examples = "lunfs allocate /vm/disk.img 40G\n"
                "lunfs allocate /vm/disk.img +10G\n"
                "lunfs allocate /vm/database.img 40G --zeroed\n",
    .options = {allocate_options, tool_no_result_options},
    .run = run_allocate,
};
