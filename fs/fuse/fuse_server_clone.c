// SPDX-License-Identifier: Apache-2.0
// Clones that programs ask for, and who shares a file's blocks (fs/control/clone_request.h).
#include "fs/fuse/fuse_server_request.h"

#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <sys/random.h>

#include "fs/base/block_device.h"
#include "fs/base/memory.h"
#include "fs/control/clone_request.h"
#include "fs/operations/clone_group.h"
#include "fs/volume/volume.h"

// --- run: in a coroutine of the core -------------------------------------------------------------

// Nobody guesses it: who has it had the file open.
static int run_name_source(struct fuse_request *request)
{
    struct fuse_handle *handle = request->handle;
    if ((handle->flags & O_ACCMODE) == O_WRONLY)
        return -EBADF;
    while (handle->clone_token == 0) {
        if (getrandom(&handle->clone_token, sizeof(handle->clone_token), 0) < 0)
            return -errno;
    }
    request->in.clone.source = handle->clone_token;
    return 0;
}

static const struct fuse_handle *find_source(struct fuse_server *server, uint64_t token)
{
    const struct fuse_handle *handle;
    LIST_FOREACH (handle, &server->handles, link) {
        if (token != 0 && handle->clone_token == token)
            return handle;
    }
    return NULL;
}

static int check_target(struct fuse_request *request)
{
    if ((request->handle->flags & O_ACCMODE) == O_RDONLY)
        return -EBADF;
    return find_source(request->server, request->in.clone.source) != NULL ? 0 : -EINVAL;
}

// An ioctl changes nothing that the kernel knows of.
static int run_clone(struct fuse_request *request)
{
    struct volume *volume = request->server->volume;
    int result = check_target(request);
    if (result != 0)
        return result;
    uint64_t from = find_source(request->server, request->in.clone.source)->inode;
    request->changes_file = true;
    result = operation_clone(volume, from, request->handle->file);
    if (result == 0)
        operation_recall(volume, request->handle->inode);
    return result;
}

static int run_join_group(struct fuse_request *request)
{
    int result = check_target(request);
    if (result != 0)
        return result;
    request->handle->clone_source = request->in.clone.source;
    request->handle->clone_group = request->in.clone.group;
    return 0;
}

// The group's pairs; how many there are. `pairs` may be NULL. -EINVAL if a source was closed.
static int list_group(struct fuse_server *server, uint64_t group, struct clone_pair *pairs)
{
    const struct fuse_handle *to;
    int count = 0;
    LIST_FOREACH (to, &server->handles, link) {
        if (group == 0 || to->clone_group != group)
            continue;
        const struct fuse_handle *from = find_source(server, to->clone_source);
        if (from == NULL)
            return -EINVAL;
        if (pairs != NULL)
            pairs[count] = (struct clone_pair){from->inode, to->inode};
        count++;
    }
    return count;
}

// A target that is closed meanwhile is found again by its number, or not.
static int run_clone_group(struct fuse_request *request)
{
    struct fuse_server *server = request->server;
    int count = list_group(server, request->in.clone.group, NULL);
    if (count <= 0 || request->handle->clone_group != request->in.clone.group)
        return -EINVAL;
    struct clone_pair *pairs = memory_new((size_t)count * sizeof(*pairs));
    list_group(server, request->in.clone.group, pairs);
    int result = operation_clone_group(server->volume, pairs, (size_t)count);
    free(pairs);
    if (result == 0 && server->config.outlives_worker) // rule 55, for all targets at once
        result = operation_sync_volume(server->volume);
    struct fuse_handle *to;
    LIST_FOREACH (to, &server->handles, link) {
        if (to->clone_group == request->in.clone.group)
            to->clone_group = 0;
    }
    return result;
}

static int run_usage(struct fuse_request *request)
{
    return operation_get_usage(request->server->volume, request->handle->inode,
                               &request->out.usage);
}

static int reply_usage(struct fuse_request *request)
{
    struct lunfs_usage usage = {
        .exclusive_bytes = request->out.usage.exclusive_blocks * BLOCK_BYTES,
        .shared_bytes = request->out.usage.shared_blocks * BLOCK_BYTES,
    };
    return fuse_reply_ioctl(request->fuse, 0, &usage, sizeof(usage));
}

static int reply_name_source(struct fuse_request *request)
{
    return fuse_reply_ioctl(request->fuse, 0, &request->in.clone.source,
                            sizeof(request->in.clone.source));
}

static int reply_done(struct fuse_request *request)
{
    return fuse_reply_ioctl(request->fuse, 0, NULL, 0);
}

// --- the handler: on a lane's thread ------------------------------------------------------------

static const struct {
    unsigned command;
    size_t in_bytes;
    struct fuse_request_type type;
} rows[] = {
    {LUNFS_IOC_CLONE_SOURCE, 0, {"clone source", run_name_source, reply_name_source, false, NULL}},
    {LUNFS_IOC_CLONE, sizeof(uint64_t), {"clone", run_clone, reply_done, false, NULL}},
    {LUNFS_IOC_CLONE_PART,
     sizeof(struct lunfs_clone_part),
     {"clone part", run_join_group, reply_done, false, NULL}},
    {LUNFS_IOC_CLONE_GROUP,
     sizeof(uint64_t),
     {"clone group", run_clone_group, reply_done, false, NULL}},
    {LUNFS_IOC_USAGE, 0, {"usage", run_usage, reply_usage, false, NULL}},
};

static void forward(fuse_req_t fuse, fuse_ino_t node, const struct fuse_request_type *type,
                    struct fuse_file_info *info, const void *in, size_t in_bytes)
{
    struct lunfs_clone_part part = {0, 0};
    struct fuse_request *request = fuse_request_new(fuse, type, node, NULL, NULL);
    if (request == NULL)
        return;
    if (in_bytes > 0)
        memcpy(&part, in, in_bytes);
    request->handle = fuse_handle_of(fuse, info);
    request->in.clone.source = part.source;
    request->in.clone.group = in_bytes == sizeof(part) ? part.group : part.source;
    fuse_request_forward(request);
}

bool fuse_server_handle_clone(fuse_req_t fuse, fuse_ino_t node, unsigned command,
                              struct fuse_file_info *info, const void *in, size_t in_bytes)
{
    for (size_t i = 0; i < sizeof(rows) / sizeof(rows[0]); i++) {
        if (command != rows[i].command || in_bytes < rows[i].in_bytes)
            continue;
        forward(fuse, node, &rows[i].type, info, in, rows[i].in_bytes);
        return true;
    }
    return false;
}
