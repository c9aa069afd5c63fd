// SPDX-License-Identifier: Apache-2.0
#include "fs/changes/change.h"

#include <errno.h>
#include <fcntl.h>
#include <sys/param.h>

#include "base/sabotage.h"
#include "fs/files/live_inode.h"
#include "fs/operations/operation.h"
#include "fs/volume/volume.h"

int change_apply(struct volume *volume, const struct change_request *change,
                 struct change_result *result)
{
    const struct change_arguments *of = &change->of;
    const struct stat *wanted = &of->wanted.stat;
    struct attributes *out = &result->attributes;
    switch (of->kind) {
    case CHANGE_CREATE:
        return operation_create(volume, of->parent, change->name, wanted->st_mode, wanted->st_rdev,
                                &of->who, result->open_flags, out, &result->file);
    case CHANGE_MAKE_DIRECTORY:
        return operation_make_directory(volume, of->parent, change->name, wanted->st_mode, &of->who,
                                        out);
    case CHANGE_SYMLINK:
        return operation_symlink(volume, of->parent, change->name, change->second_name, &of->who,
                                 out);
    case CHANGE_LINK:
        return operation_link(volume, of->inode, of->parent, change->name, out);
    case CHANGE_UNLINK:
        return operation_unlink(volume, of->parent, change->name);
    case CHANGE_REMOVE_DIRECTORY:
        return operation_remove_directory(volume, of->parent, change->name);
    case CHANGE_RENAME:
        return operation_rename(volume, of->parent, change->name, of->new_parent,
                                change->second_name, of->flags);
    case CHANGE_SET_ATTRIBUTES:
        return operation_set_attributes(volume, of->inode, &of->wanted, of->flags, out);
    case CHANGE_SET_XATTR:
        return operation_set_xattr(volume, of->inode, change->name, change->data,
                                   change->data_bytes, (int)of->flags);
    case CHANGE_REMOVE_XATTR:
        return operation_remove_xattr(volume, of->inode, change->name);
    case CHANGE_WRITE:
    case CHANGE_FILLER:
        break;
    }
    return -EINVAL;
}

static int apply_traced(struct volume *volume, const struct change_request *change,
                        struct change_result *result, struct change_trace *trace)
{
    struct live_inodes_meant none = {};
    struct live_inodes_meant *meant = (void *)(uintptr_t)coroutine_local(volume->scheduler);
    struct live_inodes_meant *traced = meant ?: &none;
    live_inode_mean(volume->scheduler, traced);
    traced->trace = trace;
    int error = change_apply(volume, change, result);
    traced->trace = NULL;
    live_inode_mean(volume->scheduler, meant);
    return error;
}

// No record has created a file that was made without a name, so it could not be linked again.
static int commit_first_link(struct volume *volume, uint64_t inode)
{
    struct open_file *file;
    int result = operation_open(volume, inode, O_RDONLY, &file);
    if (result != 0)
        return result == -ESTALE ? operation_sync_closed_files(volume) : result;
    result = operation_commit_file(volume, file);
    operation_release(volume, file);
    return result;
}

// A program removes or replaces a file because it has written another. Through a mapping, those
// writes have no record. Whoever has written them learns of an error.
static void sync_page_writes(struct volume *volume)
{
    const uint64_t count = volume->page_write_count;
    if (count > volume->synced_page_write_count && !SABOTAGE(repeat_before_page_writes) &&
        operation_sync_volume(volume) == 0)
        volume->synced_page_write_count = MAX(volume->synced_page_write_count, count);
}

// Nodes that write a file together leave its inode as it is, so a repeated truncation could not see
// that it cuts off their later writes.
static bool can_be_repeated(const struct change_arguments *of, const struct change_trace *trace)
{
    const bool cuts = of->kind == CHANGE_SET_ATTRIBUTES && (of->flags & SET_SIZE) != 0 &&
                      (uint64_t)of->wanted.stat.st_size < trace->largest_size;
    return trace->count <= CHANGE_INODES_MAX && (!cuts || SABOTAGE(repeat_truncation));
}

int change_run(struct volume *volume, const struct change_request *change,
               struct change_result *result)
{
    const enum change_kind kind = change->of.kind;
    const struct attributes *now = &result->attributes;
    struct change_trace trace = {};
    if (volume->intent_log == NULL)
        return change_apply(volume, change, result);
    if (kind == CHANGE_RENAME || kind == CHANGE_UNLINK)
        sync_page_writes(volume);
    int error = apply_traced(volume, change, result, &trace);
    if (error != 0 || trace.ticket == 0)
        return error;
    if (kind == CHANGE_LINK && now->stat.st_nlink == 1 && S_ISREG(now->stat.st_mode))
        return commit_first_link(volume, now->inode);
    if (kind == CHANGE_CREATE || kind == CHANGE_MAKE_DIRECTORY || kind == CHANGE_SYMLINK)
        trace.created = (struct changed_inode){now->inode, now->generation, 0};
    if (can_be_repeated(&change->of, &trace) &&
        intent_log_add(volume->intent_log, change, &trace, 0) != 0)
        return 0;
    error = SABOTAGE(repeat_unrecorded_uncommitted) ? 0 : operation_sync_closed_files(volume);
    if (error != 0 && kind == CHANGE_CREATE && result->open_flags >= 0)
        operation_release(volume, result->file);
    return error;
}

int change_set_attributes(struct volume *volume, uint64_t inode, const struct attributes *wanted,
                          unsigned fields, struct attributes *out)
{
    const struct change_request change = {
        .of = {.kind = CHANGE_SET_ATTRIBUTES, .inode = inode, .flags = fields, .wanted = *wanted}};
    struct change_result result = {.open_flags = -1};
    int error = change_run(volume, &change, &result);
    if (error == 0)
        *out = result.attributes;
    return error;
}

int change_remove_xattr(struct volume *volume, uint64_t inode, const char *name)
{
    const struct change_request change = {.of = {.kind = CHANGE_REMOVE_XATTR, .inode = inode},
                                          .name = name};
    return change_run(volume, &change, &(struct change_result){.open_flags = -1});
}
