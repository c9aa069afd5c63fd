// SPDX-License-Identifier: Apache-2.0
#include <errno.h>
#include <json-c/json.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>

#include "base/escape.h"
#include "base/text.h"
#include "fs/control/status_volume.h"
#include "fs/tool/tool.h"

static void print_extents(struct json_object *result)
{
    unsigned count = tool_count(result, "extents");
    if (count > 0)
        printf("%16s %16s %16s\n", "file offset", "LUN offset", "bytes");
    for (unsigned i = 0; i < count; i++) {
        struct json_object *extent = tool_element(result, "extents", i);
        printf("%16llu %16llu %16llu%s%s\n", tool_number(extent, "file_offset"),
               tool_number(extent, "volume_offset"), tool_number(extent, "length"),
               tool_flag(extent, "unwritten") ? "  unwritten" : "",
               tool_flag(extent, "shared") ? "  shared" : "");
    }
    if (tool_flag(result, "truncated"))
        printf("... and more: name an offset behind the file\n");
}

static void print_stat(const char *file, struct json_object *result)
{
    escape_printf(
        "%s: inode %llu generation %llu, mode %llo, %llu links, %llu bytes, %llu allocated, "
        "%llu extents, mean %llu bytes\n",
        file, tool_number(result, "inode"), tool_number(result, "generation"),
        tool_number(result, "mode"), tool_number(result, "links"), tool_number(result, "size"),
        tool_number(result, "allocated_bytes"), tool_number(result, "extent_count"),
        tool_number(result, "mean_extent_bytes"));
    if (tool_number(result, "disk_of_node") != 0)
        printf("the disk of a machine on node %llu: nobody else writes to it\n",
               tool_number(result, "disk_of_node"));
    print_extents(result);
}

int tool_stat(const struct tool_verb *verb, int argc, char **argv)
{
    struct tool_options options;
    struct tool_target target;
    struct stat found;
    TEXT(why, 512);
    int exit_code = tool_parse(verb, argc, argv, 1, 2, &options);
    if (exit_code >= 0)
        return exit_code;
    const char *file = options.arguments[0];
    uint64_t from = 0;
    if (options.argument_count == 2 && !text_parse_size(options.arguments[1], &from))
        return tool_fail(TOOL_EXIT_USAGE, "%s: an offset is a number of bytes, or like 20G",
                         options.arguments[1]);
    if (!tool_target_of_file(file, &target, &why))
        return tool_fail(TOOL_EXIT_FAILURE, "%s", why.bytes);
    if (lstat(file, &found) != 0)
        return tool_fail(TOOL_EXIT_FAILURE, "%s: %s", file, strerror(errno));
    struct json_object *arguments = json_object_new_object();
    status_add_number(arguments, "inode", found.st_ino);
    status_add_number(arguments, "from", from);
    struct json_object *result = tool_target_ask(&target, "stat", arguments);
    json_object_put(arguments);
    if (result == NULL)
        return TOOL_EXIT_FAILURE;
    if (options.json)
        return tool_print_json(result);
    print_stat(file, result);
    json_object_put(result);
    return TOOL_EXIT_OK;
}
