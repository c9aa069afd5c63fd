// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/manage/cluster/background.h"

#include <json-c/json.h>
#include <poll.h>
#include <sys/socket.h>
#include <unistd.h>

#include "base/host/clock.h"

_Noreturn static void run_child(int socket, struct json_object *(*work)(const void *context),
                                const void *context)
{
    struct json_object *result = work(context);
    if (result != NULL)
        json_object_to_fd(socket, result, JSON_C_TO_STRING_PLAIN);
    // Closing a file of the volume at exit may hang, so the caller must not wait for that.
    shutdown(socket, SHUT_WR);
    _exit(0);
}

void background_begin(struct background *job, struct json_object *(*work)(const void *context),
                      const void *context)
{
    const struct child_options options = {
        .input = CHILD_NOTHING, .output = CHILD_NOTHING, .errors = CHILD_NOTHING};
    int pair[2];
    *job = (struct background){.socket = -1};
    if (socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, pair) != 0)
        return;
    if (child_fork(&job->child, &options) == 0 && job->child.pid == 0)
        run_child(pair[1], work, context);
    close(pair[1]);
    job->socket = pair[0];
}

bool background_wait(const struct background *job, uint64_t deadline_ms)
{
    struct pollfd answer = {.fd = job->socket, .events = POLLIN};
    while (job->socket >= 0) {
        uint64_t now_ms = clock_now_ms(CLOCK_MONOTONIC);
        if (poll(&answer, 1, now_ms < deadline_ms ? (int)(deadline_ms - now_ms) : 0) > 0)
            return true;
        if (now_ms >= deadline_ms)
            return false;
    }
    return true;
}

struct json_object *background_end(struct background *job, uint64_t deadline_ms)
{
    bool has_answered = job->socket >= 0 && background_wait(job, deadline_ms);
    struct json_object *result = has_answered ? json_object_from_fd(job->socket) : NULL;
    if (job->socket >= 0)
        close(job->socket);
    child_abandon(&job->child);
    return result;
}

struct json_object *background_run(struct json_object *(*work)(const void *context),
                                   const void *context, uint64_t limit_ms)
{
    struct background job;
    background_begin(&job, work, context);
    return background_end(&job, clock_now_ms(CLOCK_MONOTONIC) + limit_ms);
}
