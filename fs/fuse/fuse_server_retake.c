// SPDX-License-Identifier: Apache-2.0
// Takes the locks of an earlier incarnation again. A writer whose lock a reader has taken in
// between is not lost: its requests wait, and the attempt is repeated until the reader has
// finished.
#include "fs/fuse/fuse_server_request.h"

#include <stdlib.h>

#include "base/error.h"
#include "base/memory.h"
#include "fs/fuse/fuse_held_locks.h"
#include "fs/volume/volume.h"

struct retaking {
    struct range_lock_request request; // first
    struct scheduler *scheduler;
    struct wait_queue answered;
    bool is_done;
    int result;
};

static void on_answer(struct range_lock_request *request, int result)
{
    struct retaking *retaking = (struct retaking *)request;
    retaking->is_done = true;
    retaking->result = result;
    wait_queue_wake_all(retaking->scheduler, &retaking->answered);
}

static bool retake_lock(void *context, const struct range_lock *lock)
{
    struct fuse_server *server = context;
    struct range_locks *locks = server->config.range_locks;
    struct retaking retaking = {.request = {.lock = *lock, .done = on_answer},
                                .scheduler = server->volume->scheduler};
    wait_queue_init(&retaking.answered);
    locks->operations->lock(locks, &retaking.request);
    while (!retaking.is_done)
        wait_queue_wait(retaking.scheduler, &retaking.answered);
    return retaking.result == 0;
}

bool fuse_server_retake_inode_locks(struct fuse_server *server, uint64_t inode)
{
    return fuse_held_locks_visit(server->held_locks, inode, retake_lock, server);
}

void fuse_server_lose_record(struct fuse_server *server, struct fuse_file_record *record,
                             const char *why)
{
    struct range_locks *locks = server->config.range_locks;
    atomic_store(&record->state, FUSE_FILE_LOST);
    fuse_held_locks_remove_handle(server->held_locks, record->resume.inode, record->id);
    locks->operations->release_handle(locks, record->resume.inode, record->id);
    log_error(server->volume->log, ERROR_DESCRIPTOR_LOST,
              "inode %llu: an open descriptor returns EIO from now on: %s",
              (unsigned long long)record->resume.inode, why);
}

static struct fuse_handle *find_awaiting(struct fuse_server *server, uint64_t inode)
{
    struct fuse_handle *handle;
    LIST_FOREACH (handle, &server->handle_buckets[fuse_handle_bucket(inode)], bucket_link) {
        if (handle->inode == inode && handle->awaits_locks)
            return handle;
    }
    return NULL;
}

// As in operation_resume, the mark is read after the locks.
static void retake_inode(struct fuse_server *server, uint64_t inode)
{
    struct holder_mark now;
    struct fuse_handle *handle;
    server->retaking_inode = inode;
    bool has_locks = fuse_server_retake_inode_locks(server, inode);
    bool is_read = operation_read_holder_mark(server->volume, inode, &now) == 0;
    server->retaking_inode = 0;
    while (is_read && (handle = find_awaiting(server, inode)) != NULL) {
        if (holder_mark_shows_writer(&handle->record->resume.seen, &now)) {
            atomic_store(&handle->is_lost, true);
            fuse_server_lose_record(server, handle->record,
                                    "another program wrote or locked the file in between");
        } else if (!has_locks) {
            break;
        }
        atomic_store(&handle->awaits_locks, false);
    }
    fuse_request_wake_gate(server);
}

static void retake_inodes(void *argument)
{
    struct fuse_server *server = argument;
    struct fuse_handle *handle;
    uint64_t *inodes = NULL;
    size_t count = 0;
    LIST_FOREACH (handle, &server->handles, link) {
        if (!handle->awaits_locks)
            continue;
        inodes = memory_resize(inodes, count + 1, sizeof(*inodes));
        inodes[count++] = handle->inode;
    }
    for (size_t i = 0; i < count && !server->is_stopping; i++) {
        if (find_awaiting(server, inodes[i]) != NULL)
            retake_inode(server, inodes[i]);
    }
    free(inodes);
    server->is_retaking = false;
    wait_queue_wake_all(server->volume->scheduler, &server->idle_waiters);
}

void fuse_server_retake_locks(struct fuse_server *server)
{
    if (server->is_retaking || server->is_stopping || !server->has_started)
        return;
    server->is_retaking = true;
    coroutine_start(server->volume->scheduler, "retake locks", retake_inodes, server);
}

void fuse_server_visit_unrestored(const struct fuse_server *server,
                                  void (*visit)(void *context, uint64_t inode, bool is_lost),
                                  void *context)
{
    const struct fuse_handle *handle;
    if (!server->has_unrestored)
        return;
    LIST_FOREACH (handle, &server->handles, link) {
        if (handle->awaits_locks || (handle->is_lost && !handle->was_lost_before))
            visit(context, handle->inode, handle->is_lost);
    }
}
