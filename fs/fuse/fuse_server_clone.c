// SPDX-License-Identifier: Apache-2.0
// Clones that programs ask for, and who shares a file's blocks (fs/protocol/clone_request.h,
// fs/protocol/map_request.h).
#include "fs/fuse/fuse_server_request.h"

#include <errno.h>
#include <fcntl.h>
#include <linux/capability.h>
#include <string.h>
#include <sys/random.h>

#include "base/block/block_device.h"
#include "fs/files/open_file.h"
#include "fs/fuse/fuse_caller.h"
#include "fs/fuse/fuse_clone_group.h"
#include "fs/looks/look.h"
#include "fs/protocol/clone_request.h"
#include "fs/protocol/map_request.h"
#include "fs/volume/volume.h"
#include "fs/walks/operation_map.h"

// --- run: in a coroutine of the core -------------------------------------------------------------

// Nobody guesses it: who has it had the file open. Its low bits say where the handle is found.
static int run_name_source(struct fuse_request *request)
{
    struct fuse_handle *handle = request->handle;
    if ((handle->flags & O_ACCMODE) == O_WRONLY)
        return -EBADF;
    while (handle->clone_token == 0) {
        uint64_t secret;
        if (getrandom(&secret, sizeof(secret), 0) < 0)
            return -errno;
        handle->clone_token = secret << FUSE_HANDLE_BUCKET_BITS | fuse_handle_bucket(handle->inode);
    }
    request->in.clone.source = handle->clone_token;
    return 0;
}

static struct fuse_handle *find_source(struct fuse_server *server, uint64_t token)
{
    struct fuse_handle *handle;
    LIST_FOREACH (handle, &server->handle_buckets[token % FUSE_HANDLE_BUCKETS], bucket_link) {
        if (token != 0 && handle->clone_token == token && !handle->is_lost)
            return handle;
    }
    return NULL;
}

// A clone is a write to its target, so it takes set-id bits and capabilities away. Waits.
static int prepare_target(struct fuse_request *request)
{
    if ((request->handle->flags & O_ACCMODE) == O_RDONLY)
        return -EBADF;
    if (find_source(request->server, request->in.clone.source) == NULL)
        return -EINVAL;
    int result = fuse_handle_prepare_change(request->server, request->handle);
    return result != 0 ? result : fuse_request_drop_privileges(request);
}

// An ioctl changes nothing that the kernel knows of.
static int run_clone(struct fuse_request *request)
{
    request->outlasts_restart = true;
    struct volume *volume = request->server->volume;
    int result = prepare_target(request);
    if (result != 0)
        return result;
    const struct fuse_handle *source = find_source(request->server, request->in.clone.source);
    if (source == NULL)
        return -EINVAL;
    request->changes_file = request->handle->file->lacks_record = true;
    result = operation_clone(volume, source->inode, request->handle->file);
    if (result == 0)
        operation_recall(volume, request->handle->inode);
    return result;
}

static int join_group(struct fuse_request *request, bool keeps_times)
{
    struct fuse_server *server = request->server;
    int result = prepare_target(request);
    if (result != 0)
        return result;
    const struct fuse_handle *source = find_source(server, request->in.clone.source);
    struct fuse_handle *leader = find_source(server, request->in.clone.group);
    if (source == NULL || leader == NULL)
        return -EINVAL;
    struct clone_pair pair = {
        .from = source->inode, .to = request->handle->inode, .keeps_times = keeps_times};
    result = fuse_clone_group_add(server, &leader->led_group, &pair);
    if (result == 0)
        request->handle->clone_group = request->in.clone.group;
    return result;
}

static int run_join_group(struct fuse_request *request)
{
    return join_group(request, false);
}

// As for utimensat(2), only the owner and root may choose a file's times.
static int run_join_group_with_times(struct fuse_request *request)
{
    struct attributes target;
    int result = operation_get_attributes(request->server->volume, request->handle->inode, &target);
    if (result != 0)
        return result;
    if (request->who.uid != 0 && request->who.uid != target.stat.st_uid)
        return -EPERM;
    return join_group(request, true);
}

// Nothing makes the caller delete that file, so a user could exceed any limit. A file with a second
// name keeps its blocks.
static int run_name_replaced(struct fuse_request *request)
{
    struct attributes old;
    if (request->who.uid != 0)
        return -EPERM;
    int result = operation_get_attributes(request->server->volume, request->in.clone.source, &old);
    if (result != 0)
        return result;
    const struct fuse_handle *leader = find_source(request->server, request->handle->clone_group);
    if (leader == NULL || !S_ISREG(old.stat.st_mode) || old.stat.st_nlink != 1)
        return -EINVAL;
    struct clone_credit credit = {old.stat.st_uid, old.stat.st_gid, old.project,
                                  (uint64_t)old.stat.st_blocks / (BLOCK_BYTES / 512)};
    return fuse_clone_group_credit(leader->led_group, request->handle->inode, credit);
}

// The group is taken from its leader first, which may be closed while the clones are made.
static int run_clone_group(struct fuse_request *request)
{
    request->outlasts_restart = true;
    struct fuse_server *server = request->server;
    struct fuse_handle *leader = find_source(server, request->in.clone.group);
    if (leader == NULL || leader->led_group == NULL ||
        request->handle->clone_group != request->in.clone.group)
        return -EINVAL;
    struct fuse_clone_group *group = leader->led_group;
    leader->led_group = NULL;
    request->runs_once = true;
    struct reclaim reclaim = operation_reclaim_begin(server->volume);
    int result = fuse_clone_group_run(server, group);
    while ((result == -ENOSPC || result == -EDQUOT) && fuse_request_reclaim(request, &reclaim))
        result = fuse_clone_group_run(server, group);
    if (result == 0 && server->config.outlives_worker) // rule 55, for all targets at once
        result = operation_sync_volume(server->volume);
    fuse_clone_group_free(server, group);
    return result;
}

// A restart cuts it short. The next worker repeats it, and answers EAGAIN if it finds remains in
// the target or lacks the group.
static int run_clone_tree(struct fuse_request *request)
{
    const struct lunfs_clone_tree *asked = request->buffer;
    struct fuse_server *server = request->server;
    struct fuse_handle *leader = find_source(server, asked->group);
    struct fuse_clone_group *group = leader != NULL ? leader->led_group : NULL;
    request->may_take_long = request->runs_once = true;
    request->meant.progress = &request->progress;
    if (asked->group != 0 && group == NULL)
        return -EAGAIN;
    if (leader != NULL)
        leader->led_group = NULL;
    struct tree_clone_request tree = {.from = fuse_request_inode(request),
                                      .to = asked->target,
                                      .is_verbatim = (asked->flags & LUNFS_CLONE_VERBATIM) != 0,
                                      .memory_bytes_max = asked->memory_bytes_max};
    int result = fuse_clone_group_run_with_tree(server, group, tree);
    if (result == 0 && server->config.outlives_worker) // rule 55
        result = operation_sync_volume(server->volume);
    fuse_clone_group_free(server, group);
    return result;
}

static int run_prepare(struct fuse_request *request)
{
    request->may_take_long = true;
    // Not the slot's, so the next worker may repeat it, whatever it has changed.
    request->meant.progress = &request->progress;
    if ((request->handle->flags & O_ACCMODE) == O_WRONLY)
        return -EBADF;
    if (request->server->volume->options.read_only)
        return -EROFS;
    return operation_prepare_clone(request->server->volume, request->handle->inode);
}

static int run_usage(struct fuse_request *request)
{
    request->may_take_long = true;
    return look_at_usage(request->server->volume, request->handle->inode, fuse_request_must_give_up,
                         request, &request->out.usage);
}

static int run_map(struct fuse_request *request)
{
    struct lunfs_map_page *page = request->buffer;
    const struct fuse_handle *other = find_source(request->server, page->other);
    if ((request->handle->flags & O_ACCMODE) == O_WRONLY)
        return -EBADF;
    if (other == NULL && page->other != 0)
        return -EINVAL;
    return operation_read_map(request->server->volume, request->handle->inode,
                              other != NULL ? other->inode : 0, page);
}

static int reply_map(struct fuse_request *request)
{
    const struct lunfs_map_page *page = request->buffer;
    return fuse_reply_ioctl(request->fuse, 0, page,
                            offsetof(struct lunfs_map_page, extents) +
                                page->count * sizeof(page->extents[0]));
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
    {LUNFS_IOC_CLONE_ADD,
     sizeof(struct lunfs_clone_part),
     {"clone add", run_join_group_with_times, reply_done, false, NULL}},
    {LUNFS_IOC_CLONE_REPLACES,
     sizeof(uint64_t),
     {"clone replaces", run_name_replaced, reply_done, false, NULL}},
    {LUNFS_IOC_CLONE_GROUP,
     sizeof(uint64_t),
     {"clone group", run_clone_group, reply_done, false, NULL}},
    {LUNFS_IOC_CLONE_PREPARE, 0, {"clone prepare", run_prepare, reply_done, false, NULL}},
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

static void forward_map(fuse_req_t fuse, fuse_ino_t node, struct fuse_file_info *info,
                        const void *in)
{
    static const struct fuse_request_type type = {"map", run_map, reply_map, false, NULL};
    struct fuse_request *request =
        fuse_request_new_buffered(fuse, &type, node, NULL, sizeof(struct lunfs_map_page));
    if (request == NULL)
        return;
    memcpy(request->buffer, in, offsetof(struct lunfs_map_page, extents));
    request->handle = fuse_handle_of(fuse, info);
    fuse_request_forward(request);
}

static void forward_tree(fuse_req_t fuse, fuse_ino_t node, const void *in)
{
    static const struct fuse_request_type type = {"clone tree", run_clone_tree, reply_done, false,
                                                  NULL};
    const struct fuse_ctx *who = fuse_req_ctx(fuse);
    struct lunfs_clone_tree asked;
    memcpy(&asked, in, sizeof(asked));
    if (!fuse_caller_is_capable(who->pid, who->uid, CAP_SYS_ADMIN)) {
        fuse_reply_err(fuse, EPERM);
        return;
    }
    if ((asked.flags & ~(uint64_t)LUNFS_CLONE_VERBATIM) != 0) {
        fuse_reply_err(fuse, EINVAL);
        return;
    }
    struct fuse_request *request =
        fuse_request_new_buffered(fuse, &type, node, NULL, sizeof(asked));
    if (request == NULL)
        return;
    memcpy(request->buffer, &asked, sizeof(asked));
    fuse_request_forward(request);
}

bool fuse_server_handle_clone(fuse_req_t fuse, fuse_ino_t node, unsigned command,
                              struct fuse_file_info *info, const void *in, size_t in_bytes)
{
    if (command == LUNFS_IOC_CLONE_TREE && in_bytes >= sizeof(struct lunfs_clone_tree)) {
        forward_tree(fuse, node, in);
        return true;
    }
    if (fuse_handle_of(fuse, info) == NULL) // a directory
        return false;
    if (command == LUNFS_IOC_MAP && in_bytes >= sizeof(struct lunfs_map_page)) {
        forward_map(fuse, node, info, in);
        return true;
    }
    for (size_t i = 0; i < sizeof(rows) / sizeof(rows[0]); i++) {
        if (command != rows[i].command || in_bytes < rows[i].in_bytes)
            continue;
        forward(fuse, node, &rows[i].type, info, in, rows[i].in_bytes);
        return true;
    }
    return false;
}

bool fuse_server_is_cloning(const struct fuse_server *server)
{
    return server->clone_pair_count > 0;
}
