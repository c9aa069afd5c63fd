// SPDX-License-Identifier: Apache-2.0
// lunfs trim: gives all free space back to a thin LUN. The daemon does it; this verb begins it,
// shows how far it is, and ends it on Ctrl-C.
#include <stdio.h>
#include <time.h>

#include "base/host/clock.h"
#include "base/host/progress.h"
#include "base/host/stop_request.h"
#include "base/json.h"
#include "base/text.h"
#include "fs/client/tool.h"
#include "fs/control/status_volume.h"

enum { LOOK_EVERY_MS = 200 };

static struct json_object *ask(const struct tool_target *target, const char *action)
{
    struct json_object *arguments = json_object_new_object();
    json_add_text(arguments, "action", action);
    struct json_object *answer = tool_target_follow(target, "trim", arguments);
    json_object_put(arguments);
    return answer;
}

// One that runs already is watched. The last answer; NULL: the reason was printed.
static struct json_object *watch(const struct tool_target *target)
{
    const struct timespec pause = {0, LOOK_EVERY_MS * 1000000L};
    struct stop_request stop;
    struct progress progress;
    stop_request_init(&stop);
    progress_init(&progress);
    progress_begin(&progress, "free space", "groups");
    struct json_object *answer = ask(target, "start");
    while (answer != NULL && json_flag(answer, "running")) {
        progress_update(&progress, clock_now_ns(CLOCK_MONOTONIC), json_number(answer, "group"),
                        json_number(answer, "group_count"));
        json_object_put(answer);
        nanosleep(&pause, NULL);
        answer = ask(target, stop_request_has_come(&stop) ? "stop" : "look");
    }
    progress_clear(&progress);
    return answer;
}

static int run_trim(const struct cli_call *call)
{
    struct tool_target target;
    TEXT(size, 32);
    if (!tool_find(call->operands[0], &target))
        return TOOL_EXIT_FAILURE;
    if (!target.is_mounted)
        return tool_fail(TOOL_EXIT_FAILURE, "%s is not mounted on this node", target.name);
    struct json_object *answer = watch(&target);
    if (answer == NULL)
        return TOOL_EXIT_FAILURE;
    text_add_size(&size, json_number(answer, "bytes"));
    int exit_code = json_text(answer, "ended_by")[0] == '\0' ? TOOL_EXIT_OK : TOOL_EXIT_FAILURE;
    if (exit_code != TOOL_EXIT_OK)
        tool_fail(0, "%s: not all free space was discarded: %s", target.name,
                  json_text(answer, "ended_by"));
    struct json_object *result = tool_result_number("trimmed_bytes", json_number(answer, "bytes"));
    json_add_flag(result, "complete", exit_code == TOOL_EXIT_OK);
    tool_report(call, result, "%s: discarded %s of free space", target.name, size.bytes);
    json_object_put(answer);
    return exit_code;
}

const struct cli_command tool_trim_command = {
    .name = "trim",
    .operands = "MOUNT",
    .summary = "Discard all free space on a thin LUN",
    .notes = "Space that is freed later is discarded automatically. Ctrl-C stops it.",
    .examples = "lunfs trim /vm\n",
    .options = {cli_json_options},
    .run = run_trim,
};
