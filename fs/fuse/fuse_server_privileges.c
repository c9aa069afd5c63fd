// SPDX-License-Identifier: Apache-2.0
// What a file lends to whoever runs it: set-id bits and capabilities. Who changes the file takes
// them away; the kernel sees to it for chown and truncate, and leaves direct writes, fallocate and
// O_TRUNC to us. Capabilities go whoever writes, set-id bits unless root does; a set-group-id
// bit that lends nothing, for the group may not execute, unless a member of that group does either.
#include "fs/fuse/fuse_server_request.h"

#include <errno.h>

#include "fs/changes/change.h"
#include "fs/fuse/fuse_caller.h"
#include "fs/volume/volume.h"

static bool has_set_id(mode_t mode)
{
    return (mode & (S_ISUID | S_ISGID)) != 0;
}

unsigned fuse_request_set_id_to_drop(const struct fuse_request *request, const struct stat *file)
{
    pid_t thread = fuse_req_ctx(request->fuse)->pid;
    mode_t mode = file->st_mode;
    if (request->who.uid == 0 || S_ISDIR(mode))
        return 0;
    bool loses_group = (mode & S_ISGID) != 0 &&
                       ((mode & S_IXGRP) != 0 || (request->who.gid != file->st_gid &&
                                                  !fuse_caller_has_group(thread, file->st_gid)));
    return ((mode & S_ISUID) != 0 ? SET_KILL_SUID : 0) | (loses_group ? SET_KILL_SGID : 0);
}

void fuse_handles_note_mode(struct fuse_server *server, uint64_t inode, mode_t mode)
{
    struct fuse_handle *handle;
    LIST_FOREACH (handle, &server->handle_buckets[fuse_handle_bucket(inode)], bucket_link) {
        if (handle->inode == inode)
            atomic_store(&handle->has_set_id, has_set_id(mode));
    }
}

void fuse_handles_note_capability(struct fuse_server *server, uint64_t inode, bool has_capability)
{
    struct fuse_handle *handle;
    LIST_FOREACH (handle, &server->handle_buckets[fuse_handle_bucket(inode)], bucket_link) {
        if (handle->inode == inode)
            atomic_store(&handle->has_capability, has_capability);
    }
}

void fuse_handle_note_opened(struct fuse_server *server, struct fuse_handle *handle,
                             const struct attributes *opened)
{
    fuse_budgets_count(server->budgets, FUSE_BUDGET_FILES, handle->project, -1);
    handle->project = opened->project;
    fuse_budgets_count(server->budgets, FUSE_BUDGET_FILES, handle->project, 1);
    bool has_capability =
        opened->xattr_count > 0 &&
        operation_get_xattr(server->volume, opened->inode, FUSE_CAPABILITY_NAME, NULL, 0) >= 0;
    // Others may have noted something newer meanwhile; a bit too many only costs time.
    if (has_set_id(opened->stat.st_mode))
        atomic_store(&handle->has_set_id, true);
    if (has_capability)
        atomic_store(&handle->has_capability, true);
}

static int drop_set_id(struct fuse_request *request, struct attributes *now)
{
    unsigned fields = fuse_request_set_id_to_drop(request, &now->stat);
    if (fields == 0)
        return 0;
    int result = change_set_attributes(request->server->volume, now->inode, now, fields, now);
    if (result != 0)
        return result;
    fuse_handles_note_mode(request->server, now->inode, now->stat.st_mode);
    operation_recall(request->server->volume, now->inode); // the kernel does not know of it
    return 0;
}

static int drop_capability(struct fuse_request *request, uint64_t inode)
{
    struct volume *volume = request->server->volume;
    // An append-only file refuses the removal even of an attribute that it does not have.
    int result = (int)operation_get_xattr(volume, inode, FUSE_CAPABILITY_NAME, NULL, 0);
    if (result >= 0)
        result = change_remove_xattr(volume, inode, FUSE_CAPABILITY_NAME);
    if (result == -ENODATA)
        result = 0;
    if (result == 0)
        fuse_handles_note_capability(request->server, inode, false);
    return result;
}

int fuse_request_drop_privileges(struct fuse_request *request)
{
    const struct fuse_handle *handle = request->handle;
    bool is_root = request->who.uid == 0;
    struct attributes now;
    if (is_root && handle != NULL && !atomic_load(&handle->has_capability))
        return 0;
    int result =
        operation_get_attributes(request->server->volume, fuse_request_inode(request), &now);
    if (result == 0)
        result = drop_set_id(request, &now);
    if (result == 0 && now.xattr_count > 0)
        result = drop_capability(request, now.inode);
    return result;
}
