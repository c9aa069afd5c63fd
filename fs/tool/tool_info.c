// SPDX-License-Identifier: Apache-2.0
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>

#include "base/block/device_stack.h"
#include "base/cleanup.h"
#include "base/escape.h"
#include "base/json.h"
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
    print_line("device", json_text(info, "device"));
    print_line("uuid", json_text(info, "uuid"));
    print_line("label", json_text(info, "label"));
    print_size("size", json_number(info, "size_bytes"));
    printf("%-14s %llu, journals of %llu MiB\n", "node slots", json_number(info, "slot_count"),
           json_number(info, "journal_bytes") >> 20);
    printf("%-14s %llu of %llu MiB\n", "alloc groups", json_number(info, "group_count"),
           json_number(info, "group_bytes") >> 20);
    print_line("shared maps", json_text(info, "shared_maps"));
}

static void print_stack(struct json_object *stack)
{
    const char *sharing = json_text(stack, "sharing"), *layer = json_text(stack, "layer");
    TEXT(line, 512);
    print_line("stack", json_text(stack, "layers"));
    if (strcmp(sharing, "shared") == 0)
        text_add(&line, "no layer keeps state on one host");
    else if (strcmp(sharing, "unshared") == 0)
        text_add(&line, "not possible: %s keeps state on one host", layer);
    else
        text_add(&line, "not proven: %s is an unknown layer", layer);
    print_line("  sharing", line.bytes);
    print_line("  keys go to", json_text_or(stack, "key_device", "nothing: not a whole LUN"));
    if (json_number(stack, "io_max_ms") > 0)
        printf("%-14s %llu s\n", "  I/O limit", json_number(stack, "io_max_ms") / 1000);
    else
        print_line("  I/O limit", "none, so an expired lease proves nothing");
    print_line("  discards", json_flag(stack, "discards") ? "passed" : "not supported");
    print_line("  flushes", json_text(stack, "flushes"));
}

static bool add_stack(struct json_object *info, const char *device)
{
    CLEANUP_CLOSE int descriptor = open(device, O_PATH | O_CLOEXEC);
    if (descriptor < 0)
        return false;
    struct device_stack stack = device_stack_read(descriptor);
    status_stack_add(json_add_array(info, "stacks"), device, &stack);
    return true;
}

static void print_mount(struct json_object *info)
{
    struct json_object *counters;
    print_line("mounted at", json_text(info, "mount"));
    print_line("options", json_text(info, "options"));
    print_line("state", json_text(info, "state"));
    print_line("failure", json_text(info, "failure"));
    printf("%-14s %llu, incarnation %llu, lease expires in %llu ms\n", "slot",
           json_number(info, "slot"), json_number(info, "incarnation"),
           json_number(info, "lease_left_ms"));
    print_line("LUN cache", json_flag(info, "has_volatile_cache") ? "volatile" : "none or durable");
    if (!json_object_object_get_ex(info, "counters", &counters))
        return;
    printf("%-14s I/O threads: %llu read%s, %llu write%s; metadata thread: %llu read%s, %llu "
           "write%s\n",
           "I/O", json_number(counters, "lane_reads"),
           plural_s(json_number(counters, "lane_reads")), json_number(counters, "lane_writes"),
           plural_s(json_number(counters, "lane_writes")), json_number(counters, "core_reads"),
           plural_s(json_number(counters, "core_reads")), json_number(counters, "core_writes"),
           plural_s(json_number(counters, "core_writes")));
    printf("%-14s %llu request%s served, %llu in progress, %llu open file%s, longest busy period "
           "%llu us (CPU: %llu us)\n",
           "metadata", json_number(counters, "core_requests"),
           plural_s(json_number(counters, "core_requests")),
           json_number(counters, "requests_alive"), json_number(counters, "handles"),
           plural_s(json_number(counters, "handles")), json_number(counters, "core_slice_us_max"),
           json_number(counters, "core_slice_cpu_us_max"));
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
        json_add_text(info, "device", target.name);
        status_volume_add(info, &target.geometry);
        if (!add_stack(info, target.name))
            tool_warn("cannot examine the stack of %s: %s", target.name, strerror(errno));
    }
    if (info == NULL)
        return TOOL_EXIT_FAILURE;
    if (cli_has(call, "json")) {
        TEXT(why, 256);
        json_add_flag(info, "block_exports", tool_export_block_is_available(true, &why));
        return tool_print_json(info);
    }
    print_volume(info);
    for (unsigned i = 0; i < json_count(info, "stacks"); i++)
        print_stack(json_element(info, "stacks", i));
    if (target.is_mounted)
        print_mount(info);
    else
        print_line("mounted at", "not on this node");
    if (json_flag(info, "is_unadopted"))
        puts("this is a copy of the volume's LUN, so its jobs do not run: see lunfs adopt --help");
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
