// SPDX-License-Identifier: Apache-2.0
// Descriptors whose file is committed after a fixed time.
//
// A descriptor can continue only if the file's creation is committed (rule 55). A commit for each
// would make tar and cp -r several times slower, and they close a small file within a millisecond.
// So one that has created or emptied its file is *young* at first: its changes are flagged as
// volatile, and its writes go into the intent log (rule 155). If it is still open after 10 ms, they
// are committed, and every later one outlives the worker before it is answered.
//
// The kernel does not pass sync(2) on. So a descriptor without O_DIRECT that has changed its file
// is *busy*, and the file is committed when it has rested for 90 ms.
#include "fs/fuse/fuse_server_request.h"

#include <sys/param.h>

#include "base/runtime/environment.h"
#include "fs/volume/volume.h"

// A restart waits for the present sleep.
static const uint64_t sleep_ns_max = 10000000;

static int commit_rested(struct fuse_server *server, struct fuse_handle *handle)
{
    return operation_commit_file(server->volume, handle->file);
}

// An error leaves the descriptor as it is, and shows at its next change or fsync.
static const struct {
    uint64_t delay_ns;
    const char *name;
    int (*expire)(struct fuse_server *server, struct fuse_handle *handle);
} kinds[FUSE_DEADLINE_KINDS] = {
    [FUSE_DEADLINE_YOUNG] = {10000000, "commit of new files", fuse_handle_begin_settling},
    [FUSE_DEADLINE_BUSY] = {90000000, "commit of changed files", commit_rested},
};

void fuse_deadlines_init(struct fuse_server *server)
{
    for (size_t kind = 0; kind < FUSE_DEADLINE_KINDS; kind++) {
        server->deadlines[kind].server = server;
        TAILQ_INIT(&server->deadlines[kind].handles);
    }
}

bool fuse_deadlines_are_running(const struct fuse_server *server)
{
    return server->deadlines[FUSE_DEADLINE_YOUNG].is_running ||
           server->deadlines[FUSE_DEADLINE_BUSY].is_running;
}

void fuse_deadline_cancel(struct fuse_server *server, struct fuse_handle *handle,
                          enum fuse_deadline_kind kind)
{
    if (handle->deadlines[kind].at_ns != 0)
        TAILQ_REMOVE(&server->deadlines[kind].handles, handle, deadlines[kind].link);
    handle->deadlines[kind].at_ns = 0;
}

void fuse_deadlines_end(struct fuse_server *server, struct fuse_handle *handle)
{
    fuse_deadline_cancel(server, handle, FUSE_DEADLINE_YOUNG);
    fuse_deadline_cancel(server, handle, FUSE_DEADLINE_BUSY);
    while (server->deadlines[FUSE_DEADLINE_YOUNG].expiring == handle ||
           server->deadlines[FUSE_DEADLINE_BUSY].expiring == handle)
        wait_queue_wait(server->volume->scheduler, &server->idle_waiters);
}

static void run_queue(void *argument)
{
    struct fuse_deadline_queue *queue = argument;
    struct fuse_server *server = queue->server;
    const enum fuse_deadline_kind kind = (enum fuse_deadline_kind)(queue - server->deadlines);
    struct environment *environment = server->volume->environment;
    struct fuse_handle *handle;
    while (!server->is_stopping && (handle = TAILQ_FIRST(&queue->handles)) != NULL) {
        const uint64_t now_ns = environment_boot_ns(environment);
        if (now_ns < handle->deadlines[kind].at_ns) {
            environment_sleep(environment,
                              MIN(handle->deadlines[kind].at_ns - now_ns, sleep_ns_max));
            continue;
        }
        fuse_deadline_cancel(server, handle, kind);
        queue->expiring = handle;
        kinds[kind].expire(server, handle);
        queue->expiring = NULL;
        wait_queue_wake_all(server->volume->scheduler, &server->idle_waiters);
    }
    queue->is_running = false;
    wait_queue_wake_all(server->volume->scheduler, &server->idle_waiters);
}

void fuse_deadline_set(struct fuse_server *server, struct fuse_handle *handle,
                       enum fuse_deadline_kind kind)
{
    struct fuse_deadline_queue *queue = &server->deadlines[kind];
    fuse_deadline_cancel(server, handle, kind);
    handle->deadlines[kind].at_ns =
        environment_boot_ns(server->volume->environment) + kinds[kind].delay_ns;
    TAILQ_INSERT_TAIL(&queue->handles, handle, deadlines[kind].link);
    if (queue->is_running || server->is_stopping)
        return;
    queue->is_running = true;
    coroutine_start(server->volume->scheduler, kinds[kind].name, run_queue, queue);
}
