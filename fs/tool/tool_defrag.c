// SPDX-License-Identifier: Apache-2.0
// lunfs defrag: joins the pieces of a file while it is in use.
#include <fcntl.h>
#include <json-c/json.h>
#include <stdio.h>
#include <unistd.h>

#include "base/escape.h"
#include "base/text.h"
#include "fs/tool/tool.h"
#include "fs/tool/tool_file_job.h"

// "812 extents of 1.3 MiB on average"; false: the reason was printed.
static bool look(const struct tool_file *file, struct text *text)
{
    struct json_object *answer = tool_file_ask(file, "stat", "look");
    if (answer == NULL)
        return false;
    text_add(text, "%llu extents of ", tool_number(answer, "extent_count"));
    text_add_size(text, tool_number(answer, "mean_extent_bytes"));
    text_add(text, " on average");
    json_object_put(answer);
    return true;
}

static bool defragment(const struct tool_file *file)
{
    TEXT(before, 64);
    TEXT(after, 64);
    if (!look(file, &before))
        return false;
    bool is_good = tool_file_work(file, "defrag");
    if (!look(file, &after))
        return false;
    escape_printf("%s: %s before, %s now\n", file->name, before.bytes, after.bytes);
    return is_good;
}

int tool_defrag(const struct tool_verb *verb, int argc, char **argv)
{
    struct tool_options options;
    struct tool_file file;
    int exit_code = tool_parse(verb, argc, argv, 1, 1, &options);
    if (exit_code >= 0)
        return exit_code;
    if (!tool_file_open(options.arguments[0], O_RDONLY, &file))
        return TOOL_EXIT_FAILURE;
    bool is_good = defragment(&file);
    close(file.descriptor);
    return is_good ? TOOL_EXIT_OK : TOOL_EXIT_FAILURE;
}
