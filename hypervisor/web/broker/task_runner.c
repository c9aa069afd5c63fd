// SPDX-License-Identifier: Apache-2.0
// The process that runs a task's command, and records its progress and its end.
#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <string.h>
#include <sys/stat.h>

#include "base/cleanup.h"
#include "base/escape.h"
#include "base/host/paths.h"
#include "base/json.h"
#include "base/text.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/web/api/limits.h"
#include "hypervisor/web/api/members.h"
#include "hypervisor/web/broker/child.h"
#include "hypervisor/web/broker/query_cache.h"
#include "hypervisor/web/broker/tasks.h"

enum { STEP_MS = 100, RESULT_BYTES_MAX = 256 * 1024, PROGRESS_DEPTH = 2, WARNINGS_MAX = 200 };

// A line is written at once, and a read takes all that the pipe holds.
static bool read_progress(int pipe, struct json_object *task)
{
    char lines[64 * 1024];
    ssize_t count = read(pipe, lines, sizeof(lines));
    if (count <= 0)
        return false;
    const char *last = memrchr(lines, '\n', (size_t)count - 1) ?: lines;
    struct json_object *progress =
        members_parse(last, (size_t)(lines + count - last), PROGRESS_DEPTH, NULL);
    if (progress != NULL)
        json_object_object_add(task, "progress", progress);
    return progress != NULL;
}

// Commands that ran side by side may have said the same.
static void read_warnings(const char *path, struct json_object *task)
{
    CLEANUP_PATHS struct paths distinct = {.count = 0};
    struct json_object *warnings = json_add_array(task, "warnings");
    size_t length = 0;
    CLEANUP_CLOSE int file = open(path, O_RDONLY | O_CLOEXEC);
    CLEANUP_FREE char *all = file >= 0 ? child_read(file, WEB_OUTPUT_BYTES, &length) : NULL;
    for (size_t at = 0; at < length && distinct.count <= WARNINGS_MAX; at += strlen(all + at) + 1) {
        if (!paths_have(&distinct, all + at))
            paths_add(&distinct, all + at);
    }
    for (size_t i = 0; i < distinct.count; i++)
        json_append_text(warnings,
                         i < WARNINGS_MAX ? distinct.each[i] : "the events have further warnings");
}

// Returns whether it was asked to cancel.
static bool watch(struct child *child, int progress, const char *id, struct json_object *task)
{
    char cancel[TASK_PATH_BYTES];
    bool is_cancelled = false;
    task_path(id, ".cancel", cancel);
    while (!child_wait(child, STEP_MS)) {
        if (read_progress(progress, task))
            task_store(id, task);
        // Only once: a second SIGINT would end the command before it has cleaned up.
        if (!is_cancelled && access(cancel, F_OK) == 0) {
            is_cancelled = true;
            child_signal(child, SIGINT);
            json_add_flag(task, "cancellable", false);
            task_store(id, task);
        }
    }
    read_progress(progress, task);
    return is_cancelled;
}

// Returns the final state, with a sentence in `why` unless it has succeeded.
static const char *run(const struct request *request, const char *id, struct json_object *task,
                       const struct cli_request *call, struct text *why)
{
    CLEANUP_CHILD struct child child = {0};
    int progress[2];
    if (pipe2(progress, O_CLOEXEC | O_NONBLOCK) != 0)
        text_fail(why, CODE_HOST_RESOURCES, "cannot start the task: %s", strerror(errno));
    if (why->length > 0 || !web_child_start(&child, request, call, -1, progress[1], why))
        return "failed";
    close(progress[1]);
    bool is_cancelled = watch(&child, progress[0], id, task);
    close(progress[0]);
    json_object_object_add(task, "result", web_child_result(&child, RESULT_BYTES_MAX));
    if (child.status == 0)
        return "succeeded";
    if (is_cancelled && (child.signal != 0 || child.status > 128))
        text_fail(why, CODE_CANCELLED, "the task was cancelled");
    else
        web_child_add_failure(&child, why);
    return is_cancelled ? "cancelled" : "failed";
}

static void run_to_end(const struct request *request, const char *id, struct json_object *task,
                       const struct cli_request *call)
{
    char input[TASK_PATH_BYTES], warnings[TASK_PATH_BYTES];
    struct request own = *request;
    TEXT(why, PATH_MAX);
    task_path(id, ".warnings", warnings);
    own.warnings = warnings;
    mknod(warnings, S_IFREG | 0600, 0);
    const char *state = run(&own, id, task, call, &why);
    read_warnings(warnings, task);
    unlink(warnings);
    task_path(id, ".input", input);
    unlink(input);
    query_cache_invalidate();
    json_add_text(task, "state", state);
    json_add_text(task, "error", why.length > 0 ? why.bytes : NULL);
    if (why.length > 0)
        json_add_signed(task, "code", code_or(&why, CODE_API_CONFLICT));
    json_add_flag(task, "cancellable", false);
    json_add_number(task, "ended_ms", (uint64_t)state_time_ms());
    task_store(id, task);
    escape_fprintf(stderr, "%s (%s): %s: %s%s%s\n", request->caller.user, request->caller.origin,
                   json_string(task, "title"), state, why.length > 0 ? ": " : "", why.bytes);
}

bool task_launch(const struct request *request, const char *id, struct json_object *task,
                 const struct cli_request *call, int lock)
{
    pid_t runner = fork();
    if (runner == 0) {
        close(request->channel);
        setsid();
        task_archive_renew();
        run_to_end(request, id, task, call);
        task_archive_renew();
        _exit(0);
    }
    int error = errno;
    close(lock);
    errno = error;
    return runner > 0;
}
