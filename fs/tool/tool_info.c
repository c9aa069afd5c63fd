// SPDX-License-Identifier: Apache-2.0
#include <json-c/json.h>
#include <stdio.h>

#include "base/escape.h"
#include "base/plural.h"
#include "base/text.h"
#include "fs/client/tool.h"
#include "fs/control/status_volume.h"
#include "fs/tool/block/tool_export_block.h"

static void print_line(const char *name, const char *value)
{
    if (value[0] != '\0')
        escape_printf("%-14s %s\n", name, value);
}

static void print_size(const char *name, unsigned long long bytes)
{
    TEXT(size, 32);
    text_add_size(&size, bytes);
    printf("%-14s %s (%llu bytes)\n", name, size.bytes, bytes);
}

static void print_volume(struct json_object *info)
{
    print_line("device", tool_text(info, "device"));
    print_line("uuid", tool_text(info, "uuid"));
    print_line("label", tool_text(info, "label"));
    print_size("size", tool_number(info, "size_bytes"));
    printf("%-14s %llu, journals of %llu MiB\n", "node slots", tool_number(info, "slot_count"),
           tool_number(info, "journal_bytes") >> 20);
    printf("%-14s %llu of %llu MiB\n", "alloc groups", tool_number(info, "group_count"),
           tool_number(info, "group_bytes") >> 20);
}

static void print_mount(struct json_object *info)
{
    struct json_object *counters;
    print_line("mounted at", tool_text(info, "mount"));
    print_line("options", tool_text(info, "options"));
    print_line("state", tool_text(info, "state"));
    print_line("failure", tool_text(info, "failure"));
    printf("%-14s %llu, incarnation %llu, lease expires in %llu ms\n", "slot",
           tool_number(info, "slot"), tool_number(info, "incarnation"),
           tool_number(info, "lease_left_ms"));
    print_line("LUN cache", tool_flag(info, "has_volatile_cache") ? "volatile" : "none or durable");
    if (!json_object_object_get_ex(info, "counters", &counters))
        return;
    printf("%-14s I/O threads: %llu read%s, %llu write%s; metadata thread: %llu read%s, %llu "
           "write%s\n",
           "I/O", tool_number(counters, "lane_reads"),
           plural_s(tool_number(counters, "lane_reads")), tool_number(counters, "lane_writes"),
           plural_s(tool_number(counters, "lane_writes")), tool_number(counters, "core_reads"),
           plural_s(tool_number(counters, "core_reads")), tool_number(counters, "core_writes"),
           plural_s(tool_number(counters, "core_writes")));
    printf("%-14s %llu request%s served, %llu in progress, %llu open file%s, longest busy period "
           "%llu us (CPU: %llu us)\n",
           "metadata", tool_number(counters, "core_requests"),
           plural_s(tool_number(counters, "core_requests")),
           tool_number(counters, "requests_alive"), tool_number(counters, "handles"),
           plural_s(tool_number(counters, "handles")), tool_number(counters, "core_slice_us_max"),
           tool_number(counters, "core_slice_cpu_us_max"));
}

static int run_info(const struct cli_call *call)
{
    struct tool_target target;
    struct json_object *info;
    if (!tool_find(call->operands[0], &target))
        return TOOL_EXIT_FAILURE;
    if (target.is_mounted) {
        info = tool_target_ask(&target, "info", NULL);
    } else {
        info = json_object_new_object();
        status_add_text(info, "device", target.name);
        status_volume_add(info, &target.geometry);
    }
    if (info == NULL)
        return TOOL_EXIT_FAILURE;
    if (cli_has(call, "json")) {
        TEXT(why, 256);
        bool may_be_direct = !target.is_mounted || tool_flag(info, "knows_direct_path");
        status_add_flag(info, "block_exports", tool_export_block_is_available(may_be_direct, &why));
        return tool_print_json(info);
    }
    print_volume(info);
    if (target.is_mounted)
        print_mount(info);
    else
        print_line("mounted at", "not on this node");
    tool_print_needs_fsck(info);
    json_object_put(info);
    return TOOL_EXIT_OK;
}

const struct cli_command tool_info_command = {
    .name = "info",
    .operands = "MOUNT|DEVICE",
    .summary = "Show a volume and the state of its mount",
    .examples = "lunfs info /vm\n"
                "lunfs info /dev/mapper/lun0 --json\n",
    .options = {cli_json_options},
    .run = run_info,
};
