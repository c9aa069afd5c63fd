// SPDX-License-Identifier: Apache-2.0
// What the subcommands share: finding the volume and reporting results.
#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include "base/cli/json.h"
#include "base/escape.h"
#include "base/host/mount_type.h"
#include "base/host/paths.h"
#include "base/jobs/due_jobs.h"
#include "base/json.h"
#include "base/text.h"
#include "fs/client/tool.h"
#include "fs/protocol/command_event.h"
#include "fs/protocol/command_warning.h"
#include "fs/protocol/mount_health.h"
#include "fs/protocol/promises/promise.h"

int tool_fail(int exit_code, const char *format, ...)
{
    va_list arguments;
    TEXT(sentence, EVENT_MESSAGE_BYTES);
    va_start(arguments, format);
    text_add_arguments(&sentence, format, arguments);
    va_end(arguments);
    command_event_note_error(sentence.bytes);
    va_start(arguments, format);
    fputs("lunfs: ", stderr);
    escape_vfprintf(stderr, format, arguments);
    fputc('\n', stderr);
    va_end(arguments);
    return exit_code;
}

void tool_warn(const char *format, ...)
{
    va_list arguments;
    TEXT(sentence, 2 * PATH_MAX);
    va_start(arguments, format);
    text_add_arguments(&sentence, format, arguments);
    va_end(arguments);
    command_warning_record(sentence.bytes);
    escape_fprintf(stderr, "lunfs: warning: %s\n", sentence.bytes);
}

bool tool_list_job_volumes(struct paths *mounts)
{
    CLEANUP_PATHS struct paths all = {.count = 0};
    mount_type_list_volumes(&all);
    for (size_t i = 0; i < all.count; i++) {
        struct mount_health health;
        mount_health_read(all.each[i], &health);
        if (health.state == MOUNT_STALLED)
            tool_fail(TOOL_EXIT_FAILURE,
                      "%s: its jobs are left out, because the LUN does not respond", all.each[i]);
        else
            paths_add(mounts, all.each[i]);
    }
    return mounts->count == all.count;
}

void tool_check_promise(const char *ability, const char *path)
{
    TEXT(warning, EVENT_MESSAGE_BYTES);
    if (!promise_is_kept(ability, path, &warning))
        tool_warn("%s", warning.bytes);
}

int tool_run_due(const struct due_jobs *jobs, const char *ability)
{
    TEXT(why, EVENT_MESSAGE_BYTES);
    if (promise_run_due(jobs, ability, &why))
        return TOOL_EXIT_OK;
    return why.length > 0 ? tool_fail(TOOL_EXIT_FAILURE, "%s", why.bytes) : TOOL_EXIT_FAILURE;
}

bool tool_find(const char *what, struct tool_target *target)
{
    TEXT(why, 512);
    bool is_found = tool_target_find(what, target, &why);
    if (!is_found)
        tool_fail(TOOL_EXIT_FAILURE, "%s", why.bytes);
    return is_found;
}

int tool_print_json(struct json_object *result)
{
    cli_json_print(result);
    json_object_put(result);
    return TOOL_EXIT_OK;
}

int tool_report(const struct cli_call *call, struct json_object *result, const char *format, ...)
{
    va_list arguments;
    if (cli_has(call, "json"))
        return tool_print_json(result);
    va_start(arguments, format);
    escape_vfprintf(stdout, format, arguments);
    va_end(arguments);
    putchar('\n');
    json_object_put(result);
    return TOOL_EXIT_OK;
}

const struct cli_option tool_no_result_options[] = {
    {.name = "json", .help = "Print an empty JSON object on success", .id = CLI_ID_JSON},
    {0},
};

int tool_report_nothing(const struct cli_call *call, int exit_code)
{
    for (int i = 0; i < call->given_count && exit_code == TOOL_EXIT_OK; i++) {
        if (call->given[i].option == tool_no_result_options)
            return tool_print_json(json_object_new_object());
    }
    return exit_code;
}

struct json_object *tool_result_text(const char *name, const char *text)
{
    struct json_object *result = json_object_new_object();
    json_add_text(result, name, text);
    return result;
}

struct json_object *tool_result_number(const char *name, uint64_t number)
{
    struct json_object *result = json_object_new_object();
    json_add_number(result, name, number);
    return result;
}

struct json_object *tool_result_flag(const char *name, bool flag)
{
    struct json_object *result = json_object_new_object();
    json_add_flag(result, name, flag);
    return result;
}

int tool_report_size(const struct cli_call *call, const char *volume, uint64_t bytes)
{
    TEXT(size, 32);
    text_add_size(&size, bytes);
    return tool_report(call, tool_result_number("size_bytes", bytes),
                       "%s: the volume size is now %s", volume, size.bytes);
}

void tool_print_freeze(struct json_object *result)
{
    struct json_object *freeze;
    if (!json_object_object_get_ex(result, "freeze", &freeze))
        return;
    const char *state = json_text(freeze, "state");
    unsigned long long for_s = json_number(freeze, "for_ms") / 1000;
    if (strcmp(state, "begins") == 0)
        puts("this node is freezing the volume");
    else if (strcmp(state, "holds") == 0)
        printf("frozen by this node for %llu s, at most %llu s left; run 'lunfs thaw' to end the "
               "freeze\n",
               for_s, json_number(freeze, "left_ms") / 1000);
    else if (strcmp(state, "other") == 0)
        printf("frozen by another node for %llu s; changes are blocked; run 'lunfs thaw' to end "
               "the freeze\n",
               for_s);
}

void tool_print_needs_fsck(struct json_object *result)
{
    if (json_flag(result, "needs_fsck"))
        puts("this volume is damaged: unmount it on all nodes and run fsck.lunfs");
}
