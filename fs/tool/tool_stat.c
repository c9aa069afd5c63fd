// SPDX-License-Identifier: Apache-2.0
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>

#include "base/cleanup.h"
#include "base/cli/table.h"
#include "base/cli/value.h"
#include "base/escape.h"
#include "base/json.h"
#include "base/plural.h"
#include "base/text.h"
#include "fs/client/tool.h"
#include "fs/client/tool_extents.h"
#include "fs/control/status_volume.h"

static void add_extent(struct cli_table *table, struct json_object *extent)
{
    bool is_unwritten = json_flag(extent, "unwritten"), is_shared = json_flag(extent, "shared");
    cli_table_add(table, "%llu", json_number(extent, "file_offset"));
    cli_table_add(table, "%llu", json_number(extent, "volume_offset"));
    cli_table_add(table, "%llu", json_number(extent, "length"));
    cli_table_add(table, "%s%s%s", is_unwritten ? "unwritten" : "",
                  is_unwritten && is_shared ? "  " : "", is_shared ? "shared" : "");
}

static void print_extents(struct json_object *result)
{
    unsigned count = json_count(result, "extents");
    if (count > 0) {
        struct cli_table table;
        cli_table_init(&table, ">file offset\t>LUN offset\t>bytes\t");
        for (unsigned i = 0; i < count; i++)
            add_extent(&table, json_element(result, "extents", i));
        cli_table_finish(&table, stdout);
    }
    if (json_flag(result, "truncated"))
        printf("... more extents follow; give an OFFSET after the file name to list them\n");
}

static void print_stat(const char *file, struct json_object *result)
{
    escape_printf("%s: inode %llu generation %llu, mode %llo, %llu link%s, %llu byte%s, %llu "
                  "allocated",
                  file, json_number(result, "inode"), json_number(result, "generation"),
                  json_number(result, "mode"), json_number(result, "links"),
                  plural_s(json_number(result, "links")), json_number(result, "size"),
                  plural_s(json_number(result, "size")), json_number(result, "allocated_bytes"));
    if (json_object_object_get_ex(result, "extent_count", NULL))
        printf(", %llu extent%s, mean %llu bytes", json_number(result, "extent_count"),
               plural_s(json_number(result, "extent_count")),
               json_number(result, "mean_extent_bytes"));
    putchar('\n');
    if (json_number(result, "disk_of_node") != 0)
        printf("in use as a VM disk on node %llu; all other writes are refused\n",
               json_number(result, "disk_of_node"));
    print_extents(result);
}

static struct json_object *ask_attributes(const struct tool_target *target, uint64_t inode)
{
    CLEANUP_JSON struct json_object *arguments = json_object_new_object();
    json_add_number(arguments, "inode", inode);
    json_add_flag(arguments, "no_extents", true);
    return tool_target_ask(target, "stat", arguments);
}

static int run_stat(const struct cli_call *call)
{
    struct tool_target target;
    struct stat found;
    TEXT(why, 512);
    const char *file = call->operands[0];
    uint64_t from = 0;
    const struct value_rule rule = {.name = "offset", .example = "20G"};
    if (call->operand_count == 2 && !value_parse_size(call->operands[1], &rule, &from, &why))
        return cli_refuse(call, "%s", why.bytes);
    if (!tool_target_of_file(file, &target, &why))
        return tool_fail(TOOL_EXIT_FAILURE, "%s", why.bytes);
    if (lstat(file, &found) != 0)
        return tool_fail(TOOL_EXIT_FAILURE, "%s: %s", file, strerror(errno));
    // The daemon shows other users than root only files that are open.
    CLEANUP_CLOSE int held = geteuid() != 0 && S_ISREG(found.st_mode)
                                 ? open(file, O_RDONLY | O_CLOEXEC | O_NOFOLLOW | O_NONBLOCK)
                                 : -1;
    (void)held;
    struct json_object *result = cli_has(call, "no-extents")
                                     ? ask_attributes(&target, found.st_ino)
                                     : tool_extents_ask(&target, found.st_ino, from);
    if (result == NULL)
        return TOOL_EXIT_FAILURE;
    if (cli_has(call, "json"))
        return tool_print_json(result);
    print_stat(file, result);
    json_object_put(result);
    return TOOL_EXIT_OK;
}

const struct cli_command tool_stat_command = {
    .name = "stat",
    .operands = "FILE [OFFSET]",
    .summary = "Show a file's inode and its extents on the LUN",
    .notes = "Lists at most 20000 extents, starting at OFFSET.",
    .examples = "lunfs stat /vm/guest1.img\n"
                "lunfs stat /vm/guest1.img 20G\n",
    .options = {CLI_OPTIONS({.name = "no-extents",
                             .help = "Show only the inode, without reading the extent map"}),
                cli_json_options},
    .run = run_stat,
};
