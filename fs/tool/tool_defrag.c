// SPDX-License-Identifier: Apache-2.0
// lunfs defrag: joins the pieces of a file while it is in use.
#include <fcntl.h>
#include <stdio.h>
#include <unistd.h>

#include "base/json.h"
#include "base/plural.h"
#include "base/text.h"
#include "fs/client/tool.h"
#include "fs/client/tool_file_job.h"

// Adds "812 extents of 1.3 MiB on average" to `text`, and the figures to `result` as its member
// `name`. False: the reason was printed.
static bool look(const struct tool_file *file, struct text *text, struct json_object *result,
                 const char *name)
{
    struct json_object *answer = tool_file_ask(file, "stat", "look");
    if (answer == NULL)
        return false;
    unsigned long long count = json_number(answer, "extent_count");
    unsigned long long mean_bytes = json_number(answer, "mean_extent_bytes");
    json_object_put(answer);
    text_add(text, "%llu extent%s of ", count, plural_s(count));
    text_add_size(text, mean_bytes);
    text_add(text, " on average");
    struct json_object *figures = tool_result_number("extent_count", count);
    json_add_number(figures, "mean_extent_bytes", mean_bytes);
    json_object_object_add(result, name, figures);
    return true;
}

static bool defragment(const struct cli_call *call, const struct tool_file *file,
                       struct json_object *result)
{
    TEXT(before, 64);
    TEXT(after, 64);
    if (!look(file, &before, result, "before"))
        return false;
    bool is_good = tool_file_work(file, "defrag");
    if (!look(file, &after, result, "after"))
        return false;
    json_add_flag(result, "complete", is_good);
    tool_report(call, json_object_get(result), "%s: %s before, %s now", file->name, before.bytes,
                after.bytes);
    return is_good;
}

static int run_defrag(const struct cli_call *call)
{
    struct tool_file file;
    if (!tool_file_open(call->operands[0], O_RDONLY, &file))
        return TOOL_EXIT_FAILURE;
    struct json_object *result = tool_result_text("file", file.name);
    bool is_good = defragment(call, &file, result);
    json_object_put(result);
    close(file.descriptor);
    return is_good ? TOOL_EXIT_OK : TOOL_EXIT_FAILURE;
}

const struct cli_command tool_defrag_command = {
    .name = "defrag",
    .operands = "FILE",
    .summary = "Defragment a file, even while it is in use",
    .notes = "Ctrl-C stops it; the work done until then is kept.",
    .examples = "lunfs defrag /vm/guest1.img\n",
    .options = {cli_json_options},
    .run = run_defrag,
};
