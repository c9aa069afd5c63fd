// SPDX-License-Identifier: Apache-2.0
#include "fs/tool/export/tool_export_list.h"

#include <stdio.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#include "base/cli/value_shares.h"
#include "base/escape.h"
#include "base/json.h"
#include "base/text.h"
#include "fs/client/tool.h"
#include "fs/control/status_volume.h"
#include "fs/doctor/export_owners.h"
#include "fs/doctor/task.h"
#include "fs/tool/export/tool_export_names.h"

enum { SEARCH_MS = 2000, ANSWERS_MS = 1000 };

static void print_ownership(const char *ownership)
{
    static const char *const sentences[][2] = {
        {"owner", "this node owns the disk"},
        {"standby", "standby, no VM is running on this export"},
        {"waiting", "the VM is waiting for the disk (see the log)"},
        {"refused", "the VM was refused access to the disk (see the log)"},
    };
    for (size_t i = 0; i < sizeof(sentences) / sizeof(sentences[0]); i++) {
        if (strcmp(ownership, sentences[i][0]) == 0)
            printf("  migratable: %s\n", sentences[i][1]);
    }
}

static void print_latency(struct json_object *object)
{
    if (json_number(object, "latency_us") == 0)
        printf("idle");
    else
        printf("latency %.1f ms", (double)json_number(object, "latency_us") / 1000);
}

static void print_shares(struct json_object *row)
{
    unsigned long long shares = json_number(row, "shares");
    if (json_flag(row, "io_controlled")) {
        printf("  shares %llu, ", shares);
        print_latency(row);
        printf(", %s; delayed requests %llu\n",
               json_flag(row, "throttled") ? "throttled" : "not throttled",
               json_number(row, "delayed_requests"));
    } else if (shares != 0 && shares != VALUE_SHARES_NORMAL) {
        printf("  shares %llu, not in effect (see `lunfs io-control`)\n", shares);
    }
}

static void print_io_control(struct json_object *control)
{
    if (json_number(control, "threshold_ms") == 0)
        return;
    printf("I/O control: threshold %llu ms, ", json_number(control, "threshold_ms"));
    print_latency(control);
    if (json_number(control, "hosts") > 1)
        printf(" on %llu hosts", json_number(control, "hosts"));
    printf(", %s\n", json_flag(control, "throttling") ? "throttling" : "not throttling");
}

static void print_export(struct json_object *row)
{
    const char *format = json_text(row, "format");
    TEXT(size, 64);
    text_add_size(&size, json_number(row, "size_bytes"));
    if (strcmp(format, "raw") != 0)
        text_add(&size, ", %s", format);
    if (json_flag(row, "name_is_outdated"))
        text_add(&size, ", renamed or removed");
    escape_printf("%s: %s%s, %s\n", json_text(row, "file"), size.bytes,
                  json_flag(row, "read_only") ? ", read-only" : "",
                  json_flag(row, "connected") ? "in use" : "not connected");
    if (*json_text(row, "block") != '\0')
        escape_printf("  block device %s, link %s\n", json_text(row, "block_device"),
                      json_text(row, "block"));
    else
        escape_printf("  socket %s, queue limit %llu, serial %s\n", json_text(row, "socket"),
                      json_number(row, "queues"), json_text(row, "serial"));
    printf("  fast path: reads %llu, writes %llu; slow path: requests %llu; errors %llu\n",
           json_number(row, "lane_reads"), json_number(row, "lane_writes"),
           json_number(row, "core_requests"), json_number(row, "lane_errors"));
    if (json_flag(row, "direct"))
        printf("  direct path: reads %llu, writes %llu, flushes %llu\n",
               json_number(row, "direct_reads"), json_number(row, "direct_writes"),
               json_number(row, "direct_flushes"));
    else if (*json_text(row, "not_direct_reason") != '\0')
        escape_printf("  not on the direct path: %s\n", json_text(row, "not_direct_reason"));
    print_shares(row);
    if (json_flag(row, "migratable"))
        print_ownership(json_text(row, "ownership"));
    if (json_number(row, "waiting_for_space") > 0)
        printf("  requests waiting for space: %llu (for %lld s)\n",
               json_number(row, "waiting_for_space"),
               (long long)time(NULL) - (long long)json_number(row, "waiting_since"));
}

static int search_owners(const void *context)
{
    const struct tool_target *target = context;
    struct json_object *found = tool_export_owners_find(target->name, target->socket, SEARCH_MS);
    bool is_complete = json_flag(found, "complete");
    for (unsigned i = 0; i < json_count(found, "disks"); i++) {
        TEXT(line, PATH_MAX + 300);
        tool_export_owners_describe(json_element(found, "disks", i), &line);
        escape_printf("%s\n", line.bytes);
    }
    json_object_put(found);
    return fflush(stdout) == 0 && is_complete ? 0 : 1;
}

static void print_unserved(const struct tool_target *target)
{
    struct task task;
    fflush(stdout);
    task_start(&task, search_owners, target);
    task_wait_all(&task, 1, SEARCH_MS + ANSWERS_MS);
    fputs(task.output, stdout);
    if (geteuid() == 0 && (task.end != TASK_EXITED || task.exit_code != 0))
        tool_fail(0, "note: the search for disks that are owned without an export is incomplete");
    task_deinit(&task);
}

void tool_export_list_print(const struct tool_target *target, struct json_object *result)
{
    tool_export_names_update(json_object_object_get(result, "exports"));
    for (unsigned i = 0; i < json_count(result, "exports"); i++)
        print_export(json_element(result, "exports", i));
    for (unsigned i = 0; i < json_count(result, "unrestored"); i++) {
        struct json_object *row = json_element(result, "unrestored", i);
        escape_printf("%s: %s: %s\n", json_text(row, "file"),
                      json_flag(row, "lost") ? "lost in a rejoin" : "not restored yet",
                      json_text(row, "reason"));
    }
    print_io_control(json_object_object_get(result, "io_control"));
    print_unserved(target);
}
