// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/manage/cluster/background.h"

#include <fcntl.h>
#include <json-c/json.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/host/clock.h"
#include "hypervisor/manage/host/local_vms.h"

_Noreturn static void run_child(int socket, struct json_object *(*work)(const void *context),
                                const void *context)
{
    int nothing = open("/dev/null", O_RDWR | O_CLOEXEC);
    for (int stream = STDIN_FILENO; nothing >= 0 && stream <= STDERR_FILENO; stream++)
        dup2(nothing, stream);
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
    int pair[2];
    *job = (struct background){.child = -1, .socket = -1};
    if (socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, pair) != 0)
        return;
    (void)fflush(NULL);
    job->child = fork();
    if (job->child == 0)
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
    if (job->child > 0) {
        kill(job->child, SIGKILL);
        waitpid(job->child, NULL, WNOHANG);
    }
    return result;
}

struct json_object *background_run(struct json_object *(*work)(const void *context),
                                   const void *context, uint64_t limit_ms)
{
    struct background job;
    background_begin(&job, work, context);
    return background_end(&job, clock_now_ms(CLOCK_MONOTONIC) + limit_ms);
}
