// SPDX-License-Identifier: Apache-2.0
#include "fs/client/tool_file_job.h"

#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#include "base/host/clock.h"
#include "base/host/path_beneath.h"
#include "base/host/progress.h"
#include "base/host/stop_request.h"
#include "base/json.h"
#include "base/text.h"
#include "fs/client/tool.h"
#include "fs/control/status_volume.h"

enum { LOOK_EVERY_MS = 100 };

bool tool_file_open(const char *name, int flags, struct tool_file *file)
{
    TEXT(why, 512);
    *file = (struct tool_file){.name = name, .descriptor = -1};
    if (!tool_target_of_file(name, &file->target, &why)) {
        tool_fail(0, "%s", why.bytes);
        return false;
    }
    file->descriptor = path_named_open(name, flags | O_NOFOLLOW, 0600);
    if (file->descriptor >= 0 && fstat(file->descriptor, &file->found) == 0)
        return true;
    if (errno == ENXIO)
        tool_fail(0, "%s is not a regular file", name);
    else if (errno == EBUSY)
        tool_fail(0, "%s: %s: it is an exported disk; stop its VM or delete its export first", name,
                  strerror(EBUSY));
    else
        tool_fail(0, "%s: %s", name, path_beneath_error_text(-errno));
    if (file->descriptor >= 0)
        close(file->descriptor);
    return false;
}

static struct json_object *ask(const struct tool_file *file, const char *verb, const char *action,
                               struct json_object *options)
{
    struct json_object *arguments = options != NULL ? options : json_object_new_object();
    json_add_number(arguments, "inode", file->found.st_ino);
    json_add_text(arguments, "action", action);
    struct json_object *answer = tool_target_follow(&file->target, verb, arguments);
    json_object_put(arguments);
    return answer;
}

struct json_object *tool_file_ask(const struct tool_file *file, const char *verb,
                                  const char *action)
{
    return ask(file, verb, action, NULL);
}

bool tool_file_work(const struct tool_file *file, const char *verb, struct json_object *options,
                    struct json_object **last)
{
    const struct timespec pause = {0, LOOK_EVERY_MS * 1000000L};
    uint64_t size = (uint64_t)file->found.st_size;
    struct stop_request stop;
    struct progress progress;
    stop_request_init(&stop);
    progress_init(&progress);
    progress_begin(&progress, file->name, "B");
    struct json_object *answer = ask(file, verb, "start", options);
    while (answer != NULL && json_flag(answer, "running")) {
        uint64_t offset = json_number(answer, "offset");
        progress_update(&progress, clock_now_ns(CLOCK_MONOTONIC), offset < size ? offset : size,
                        size);
        json_object_put(answer);
        nanosleep(&pause, NULL);
        answer = tool_file_ask(file, verb, stop_request_has_come(&stop) ? "stop" : "look");
    }
    progress_clear(&progress);
    const char *reason = answer != NULL ? json_text(answer, "ended_by") : "";
    bool is_good = answer != NULL && reason[0] == '\0' && !stop_request_has_come(&stop);
    if (reason[0] != '\0')
        tool_fail(0, "%s: stopped before completion: %s", file->name, reason);
    if (last != NULL)
        *last = json_object_get(answer);
    json_object_put(answer);
    return is_good;
}
