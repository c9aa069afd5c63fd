// SPDX-License-Identifier: Apache-2.0
// Requests on names: lookup, make, link, rename, unlink, and reading a symlink.
#include "fs/fuse/fuse_server_request.h"

#include <errno.h>
#include <string.h>

#include "fs/changes/change.h"
#include "fs/format/format.h"
#include "fs/volume/volume.h"

// --- run: in a coroutine of the core ---------------------------------------------------------

static int run_lookup(struct fuse_request *request)
{
    int result = operation_lookup(request->server->volume, fuse_request_inode(request),
                                  request->name, &request->out.attributes);
    if (result == 0)
        request->loan_s = fuse_loan_s(request->server, request->node, LOAN_NAMES);
    return result;
}

// For a file handle (open_by_handle_at(2)) whose inode the kernel has forgotten, or never knew: "."
// of any kind of file, ".." of a directory. The node id may be anything.
static int run_look_at_handle(struct fuse_request *request)
{
    struct attributes *found = &request->out.attributes;
    struct volume *volume = request->server->volume;
    int result = operation_get_attributes(volume, fuse_request_inode(request), found);
    result = fuse_node_check(request->server, request->node, result, found);
    if (result != 0 || strcmp(request->name, ".") == 0)
        return result;
    return operation_lookup(volume, fuse_request_inode(request), "..", found);
}

static int change_as_caller(struct fuse_request *request, struct change_arguments of)
{
    struct change_result result = {.open_flags = -1};
    of.who = request->who;
    const struct change_request change = {
        .of = of, .name = request->name, .second_name = request->second_name};
    int error = change_run(request->server->volume, &change, &result);
    request->out.attributes = result.attributes;
    return error;
}

static int change_name(struct fuse_request *request, enum change_kind kind)
{
    return change_as_caller(request, (struct change_arguments){
                                         .kind = kind,
                                         .parent = fuse_request_inode(request),
                                         .wanted = {.stat = {.st_mode = request->in.make.mode,
                                                             .st_rdev = request->in.make.device}}});
}

static int run_make_node(struct fuse_request *request)
{
    return change_name(request, CHANGE_CREATE);
}

static int run_make_directory(struct fuse_request *request)
{
    return change_name(request, CHANGE_MAKE_DIRECTORY);
}

static int run_symlink(struct fuse_request *request)
{
    return change_name(request, CHANGE_SYMLINK);
}

static int run_link(struct fuse_request *request)
{
    uint64_t parent = fuse_node_inode(request->server, request->in.move.parent);
    int result = change_as_caller(
        request, (struct change_arguments){
                     .kind = CHANGE_LINK, .inode = fuse_request_inode(request), .parent = parent});
    // Another node removed it after the kernel had looked it up. For ESTALE the kernel looks once
    // more, and if it loses again tells that to a caller who knows only ENOENT.
    return result == -ESTALE ? -ENOENT : result;
}

static int run_unlink(struct fuse_request *request)
{
    return change_name(request, CHANGE_UNLINK);
}

static int run_remove_directory(struct fuse_request *request)
{
    return change_name(request, CHANGE_REMOVE_DIRECTORY);
}

static int run_rename(struct fuse_request *request)
{
    uint64_t new_parent = fuse_node_inode(request->server, request->in.move.parent);
    return change_as_caller(request,
                            (struct change_arguments){.kind = CHANGE_RENAME,
                                                      .parent = fuse_request_inode(request),
                                                      .new_parent = new_parent,
                                                      .flags = request->in.move.flags});
}

static int run_read_link(struct fuse_request *request)
{
    struct volume *volume = request->server->volume;
    int result = operation_read_link(volume, fuse_request_inode(request), request->buffer);
    if (result >= 0)
        operation_note_access(volume, fuse_request_inode(request));
    return result;
}

static int reply_read_link(struct fuse_request *request)
{
    return fuse_reply_readlink(request->fuse, request->buffer);
}

static const struct fuse_request_type lookup_type = {"lookup", run_lookup, fuse_reply_request_entry,
                                                     false, NULL};
static const struct fuse_request_type look_at_handle_type = {
    "lookup of a handle", run_look_at_handle, fuse_reply_request_entry, false, NULL};
static const struct fuse_request_type make_node_type = {"mknod", run_make_node,
                                                        fuse_reply_request_entry, false, NULL};
static const struct fuse_request_type make_directory_type = {"mkdir", run_make_directory,
                                                             fuse_reply_request_entry, false, NULL};
static const struct fuse_request_type symlink_type = {"symlink", run_symlink,
                                                      fuse_reply_request_entry, false, NULL};
static const struct fuse_request_type link_type = {"link", run_link, fuse_reply_request_entry,
                                                   false, NULL};
static const struct fuse_request_type unlink_type = {"unlink", run_unlink, NULL, false, NULL};
static const struct fuse_request_type remove_directory_type = {"rmdir", run_remove_directory, NULL,
                                                               false, NULL};
static const struct fuse_request_type rename_type = {"rename", run_rename, NULL, false, NULL};
static const struct fuse_request_type read_link_type = {"readlink", run_read_link, reply_read_link,
                                                        false, NULL};

// --- handlers: on a lane's thread ------------------------------------------------------------

static void forward_name(fuse_req_t fuse, const struct fuse_request_type *type, fuse_ino_t parent,
                         const char *name)
{
    struct fuse_request *request = fuse_request_new(fuse, type, parent, name, NULL);
    if (request != NULL)
        fuse_request_forward(request);
}

static void handle_lookup(fuse_req_t fuse, fuse_ino_t parent, const char *name)
{
    bool is_dots = strcmp(name, ".") == 0 || strcmp(name, "..") == 0;
    forward_name(fuse, is_dots ? &look_at_handle_type : &lookup_type, parent, name);
}

static void handle_unlink(fuse_req_t fuse, fuse_ino_t parent, const char *name)
{
    forward_name(fuse, &unlink_type, parent, name);
}

static void handle_rmdir(fuse_req_t fuse, fuse_ino_t parent, const char *name)
{
    forward_name(fuse, &remove_directory_type, parent, name);
}

static void forward_make(fuse_req_t fuse, const struct fuse_request_type *type, fuse_ino_t parent,
                         const char *name, mode_t mode, dev_t device)
{
    struct fuse_request *request = fuse_request_new(fuse, type, parent, name, NULL);
    if (request == NULL)
        return;
    request->in.make.mode = mode;
    request->in.make.device = device;
    fuse_request_forward(request);
}

static void handle_mknod(fuse_req_t fuse, fuse_ino_t parent, const char *name, mode_t mode,
                         dev_t device)
{
    forward_make(fuse, &make_node_type, parent, name, mode, device);
}

static void handle_mkdir(fuse_req_t fuse, fuse_ino_t parent, const char *name, mode_t mode)
{
    forward_make(fuse, &make_directory_type, parent, name, mode, 0);
}

static void handle_symlink(fuse_req_t fuse, const char *target, fuse_ino_t parent, const char *name)
{
    struct fuse_request *request = fuse_request_new(fuse, &symlink_type, parent, name, target);
    if (request != NULL)
        fuse_request_forward(request);
}

static void handle_link(fuse_req_t fuse, fuse_ino_t node, fuse_ino_t parent, const char *name)
{
    struct fuse_request *request = fuse_request_new(fuse, &link_type, node, name, NULL);
    if (request == NULL)
        return;
    request->in.move.parent = parent;
    fuse_request_mean(request, parent);
    fuse_request_forward(request);
}

static void handle_rename(fuse_req_t fuse, fuse_ino_t parent, const char *name,
                          fuse_ino_t new_parent, const char *new_name, unsigned flags)
{
    struct fuse_request *request = fuse_request_new(fuse, &rename_type, parent, name, new_name);
    if (request == NULL)
        return;
    request->in.move.parent = new_parent;
    fuse_request_mean(request, new_parent);
    request->in.move.flags = flags;
    fuse_request_forward(request);
}

static void handle_readlink(fuse_req_t fuse, fuse_ino_t node)
{
    struct fuse_request *request =
        fuse_request_new_buffered(fuse, &read_link_type, node, NULL, FORMAT_SYMLINK_BYTES_MAX + 1);
    if (request != NULL)
        fuse_request_forward(request);
}

static void handle_forget(fuse_req_t fuse, fuse_ino_t node, uint64_t lookups)
{
    fuse_remains_forget(&fuse_server_of(fuse)->remains, node, lookups);
    fuse_reply_none(fuse);
}

static void handle_forget_many(fuse_req_t fuse, size_t count, struct fuse_forget_data *nodes)
{
    for (size_t i = 0; i < count; i++)
        fuse_remains_forget(&fuse_server_of(fuse)->remains, nodes[i].ino, nodes[i].nlookup);
    fuse_reply_none(fuse);
}

void fuse_server_add_names(struct fuse_lowlevel_ops *operations)
{
    operations->forget = handle_forget;
    operations->forget_multi = handle_forget_many;
    operations->lookup = handle_lookup;
    operations->mknod = handle_mknod;
    operations->mkdir = handle_mkdir;
    operations->symlink = handle_symlink;
    operations->link = handle_link;
    operations->unlink = handle_unlink;
    operations->rmdir = handle_rmdir;
    operations->rename = handle_rename;
    operations->readlink = handle_readlink;
}
