// SPDX-License-Identifier: Apache-2.0
// lunfs defrag: joins the pieces of a file while it is in use.
#include <fcntl.h>
#include <stdio.h>
#include <unistd.h>

#include "base/cli/value.h"
#include "base/json.h"
#include "base/plural.h"
#include "base/text.h"
#include "fs/client/tool.h"
#include "fs/client/tool_extents.h"
#include "fs/client/tool_file_job.h"

enum { MIB = 1 << 20 };

// Adds "812 extents of 1.3 MiB on average" to `text`, and the figures to `result` as its member
// `name`. False: the reason was printed.
static bool look(const struct tool_file *file, struct text *text, struct json_object *result,
                 const char *name)
{
    struct json_object *answer =
        tool_extents_ask(&file->target, file->found.st_ino, TOOL_EXTENTS_NO_ROWS);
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

static void describe_left(struct text *text, struct json_object *figures, const char *reason)
{
    unsigned long long count = json_number(figures, "extent_count");
    if (count == 0)
        return;
    text_add(text, "left %llu short extent%s (", count, plural_s(count));
    text_add_size(text, json_number(figures, "bytes"));
    text_add(text, "): %s\n", reason);
}

static bool work(const struct tool_file *file, uint64_t bytes_per_s, bool unshares,
                 struct text *text, struct json_object *result)
{
    struct json_object *last, *options = tool_result_number("bytes_per_s", bytes_per_s);
    json_add_flag(options, "unshare", unshares);
    bool is_good = tool_file_work(file, "defrag", options, &last);
    struct json_object *left = json_object_object_get(last, "left");
    if (left != NULL) {
        json_add_number(result, "moved_bytes", json_number(last, "moved_bytes"));
        json_object_object_add(result, "left", json_object_get(left));
        describe_left(text, json_object_object_get(left, "shared"),
                      "shared with snapshots or clones; --unshare copies them, which takes up to "
                      "that much space");
        describe_left(text, json_object_object_get(left, "no_space"),
                      "the free space is too fragmented; delete files or grow the volume");
    }
    json_object_put(last);
    return is_good;
}

static bool defragment(const struct cli_call *call, const struct tool_file *file,
                       uint64_t bytes_per_s, struct json_object *result)
{
    bool unshares = cli_has(call, "unshare");
    TEXT(before, 64);
    TEXT(after, 64);
    TEXT(left, 512);
    if (!look(file, &before, result, "before"))
        return false;
    bool is_good = work(file, bytes_per_s, unshares, &left, result);
    if (!look(file, &after, result, "after"))
        return false;
    json_add_flag(result, "complete", is_good);
    tool_report(call, json_object_get(result), "%s: %s before, %s now", file->name, before.bytes,
                after.bytes);
    if (!cli_has(call, "json"))
        fputs(left.bytes, stdout);
    return is_good;
}

static int run_defrag(const struct cli_call *call)
{
    static const struct value_rule rule = {.name = "--rate",
                                           .example = "50M",
                                           .bare_unit = MIB,
                                           .min = 4096,
                                           .max = (uint64_t)MIB * MIB,
                                           .allows_zero = true};
    const char *rate = cli_value(call, "rate");
    uint64_t bytes_per_s = 0;
    struct tool_file file;
    TEXT(why, VALUE_WHY_BYTES);
    if (rate != NULL && !value_parse_rate(rate, &rule, &bytes_per_s, &why)) {
        cli_refuse(call, "%s", why.bytes);
        return TOOL_EXIT_USAGE;
    }
    if (!tool_file_open(call->operands[0], O_RDONLY, &file))
        return TOOL_EXIT_FAILURE;
    struct json_object *result = tool_result_text("file", file.name);
    bool is_good = defragment(call, &file, bytes_per_s, result);
    json_object_put(result);
    close(file.descriptor);
    return is_good ? TOOL_EXIT_OK : TOOL_EXIT_FAILURE;
}

static const struct cli_option defrag_options[] = {
    {.name = "rate",
     .value = "RATE",
     .help = "Copy at most this much per second, in MiB if it has no unit (default: no limit)"},
    {.name = "unshare",
     .help = "Also copy blocks that are shared with snapshots or clones, which takes more space"},
    {0},
};

const struct cli_command tool_defrag_command = {
    .name = "defrag",
    .operands = "FILE",
    .summary = "Defragment a file, even while it is in use",
    .notes = "Ctrl-C stops it; the work done until then is kept.",
    .examples = "lunfs defrag /vm/guest1.img\n"
                "lunfs defrag /vm/guest1.img --unshare --rate 50M\n",
    .options = {defrag_options, cli_json_options},
    .run = run_defrag,
};
