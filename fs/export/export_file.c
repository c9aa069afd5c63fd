// SPDX-License-Identifier: Apache-2.0
#include "fs/export/export_file.h"

#include <errno.h>
#include <fcntl.h>
#include <linux/falloc.h>
#include <stdlib.h>
#include <string.h>

#include "base/check.h"
#include "base/cleanup.h"
#include "base/host/path_owners.h"
#include "base/memory.h"
#include "fs/export/export.h"
#include "fs/lanes/io_buffers.h"
#include "fs/lanes/lane.h"
#include "fs/locks/range_locks.h"
#include "fs/operations/operation.h"
#include "fs/volume/volume.h"
#include "vhd/host/file_locks.h"

struct image_file {
    struct vhd_file file; // first
    struct export_opener *opener;
    struct open_file *open;
    uint64_t inode, folder;
    struct path_owners owners; // of this image and of those that lead to it
    unsigned depth;            // 0: the exported image
    bool is_parent;            // `open` is ours
};

static struct image_file *image_of(struct vhd_file *file)
{
    return (struct image_file *)file;
}

// --- operations ----------------------------------------------------------------------------------

// Reads need buffers with a block around them, which the library's are not.
static ssize_t read_some(const struct image_file *image, uint64_t offset, void *buffer,
                         size_t length)
{
    struct io_buffers *buffers = image->opener->buffers;
    size_t part = length < LANE_TRANSFER_BYTES_MAX ? length : LANE_TRANSFER_BYTES_MAX;
    void *aligned = io_buffers_take(buffers, part);
    if (aligned == NULL)
        return -ENOMEM;
    ssize_t got = operation_read(image->opener->volume, image->open, offset, aligned, part);
    if (got > 0)
        memcpy(buffer, aligned, (size_t)got);
    io_buffers_give(buffers, aligned, part);
    return got;
}

static int read_all(struct vhd_file *file, uint64_t offset, void *buffer, size_t length)
{
    while (length > 0) {
        ssize_t got = read_some(image_of(file), offset, buffer, length);
        if (got <= 0)
            return got < 0 ? (int)got : -EIO; // it has become shorter under us
        buffer = (uint8_t *)buffer + got;
        offset += (uint64_t)got;
        length -= (size_t)got;
    }
    return 0;
}

static int write_all(struct vhd_file *file, uint64_t offset, const void *buffer, size_t length)
{
    const struct image_file *image = image_of(file);
    while (length > 0) {
        ssize_t put = operation_write(image->opener->volume, image->open, offset, buffer, length);
        if (put <= 0)
            return put < 0 ? (int)put : -EIO;
        buffer = (const uint8_t *)buffer + put;
        offset += (uint64_t)put;
        length -= (size_t)put;
    }
    return 0;
}

static int zero(struct vhd_file *file, uint64_t offset, uint64_t length)
{
    const struct image_file *image = image_of(file);
    return operation_allocate(image->opener->volume, image->open,
                              FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE, offset, length);
}

// What a power cut left behind the image's end is cut off, though no guest's disk gets smaller.
static int resize(struct vhd_file *file, uint64_t bytes)
{
    const struct image_file *image = image_of(file);
    struct attributes wanted = {.stat = {.st_size = (off_t)bytes}}, out;
    return operation_set_attributes(image->opener->volume, image->inode, &wanted,
                                    SET_SIZE | SET_SIZE_OF_IMAGE, &out);
}

static int flush(struct vhd_file *file)
{
    const struct image_file *image = image_of(file);
    return operation_sync_file(image->opener->volume, image->open, true);
}

// --- locks ---------------------------------------------------------------------------------------

struct question {
    struct range_lock_request request; // first
    struct scheduler *scheduler;
    struct coroutine *coroutine; // that waits for the answer
    bool is_done;
    int result;
};

static void on_done(struct range_lock_request *request, int result)
{
    struct question *question = (struct question *)request;
    question->is_done = true;
    question->result = result;
    if (question->coroutine != NULL)
        coroutine_wake(question->scheduler, question->coroutine);
}

static int ask(struct image_file *image,
               void (*verb)(struct range_locks *locks, struct range_lock_request *request),
               uint64_t first, uint64_t end, bool is_exclusive)
{
    struct scheduler *scheduler = image->opener->volume->scheduler;
    struct question question = {
        .request = {.lock = {.inode = image->inode,
                             .owner = (uintptr_t)image,
                             .handle = (uintptr_t)image,
                             .start = first,
                             .end = end - 1,
                             .space = RANGE_LOCK_POSIX,
                             .is_exclusive = is_exclusive},
                    .done = on_done},
        .scheduler = scheduler,
    };
    verb(image->opener->range_locks, &question.request);
    if (!question.is_done) {
        question.coroutine = coroutine_current(scheduler);
        coroutine_wait(scheduler);
    }
    CHECK(question.is_done);
    return question.result == -EAGAIN ? -ETXTBSY : question.result;
}

static int lock(struct image_file *image)
{
    const struct range_locks *locks = image->opener->range_locks;
    enum { WRITES = VHD_LOCK_DOES + VHD_LOCK_WRITE, KEEPS = VHD_LOCK_FORBIDS + VHD_LOCK_WRITE };
    if (locks == NULL)
        return 0;
    if (!image->file.is_read_only)
        return ask(image, locks->operations->lock, VHD_LOCK_DOES, VHD_LOCK_END, true);
    int result = ask(image, locks->operations->lock, KEEPS, KEEPS + 1, false);
    return result != 0 ? result : ask(image, locks->operations->test, WRITES, WRITES + 1, true);
}

int export_file_test_writers(struct volume *volume, struct range_locks *locks, uint64_t inode)
{
    enum { WRITES = VHD_LOCK_DOES + VHD_LOCK_WRITE };
    struct export_opener opener = {.volume = volume, .range_locks = locks};
    struct image_file image = {.opener = &opener, .inode = inode};
    return locks != NULL ? ask(&image, locks->operations->test, WRITES, WRITES + 1, true) : 0;
}

// --- opening and closing -------------------------------------------------------------------------

static void close_file(struct vhd_file *file)
{
    struct image_file *image = image_of(file);
    struct range_locks *locks = image->opener->range_locks;
    if (locks != NULL)
        locks->operations->release_handle(locks, image->inode, (uintptr_t)image);
    if (image->is_parent)
        operation_release(image->opener->volume, image->open);
    free(image);
}

static const struct vhd_file_operations operations = {
    .read = read_all,
    .write = write_all,
    .zero = zero,
    .resize = resize,
    .flush = flush,
    .close = close_file,
};

int export_file_new(struct export_opener *opener, const struct export_opened *opened,
                    struct vhd_file **file)
{
    struct image_file *image = memory_new(sizeof(*image));
    struct attributes found;
    image->file.operations = &operations;
    image->file.identity[0] = opened->inode;
    image->file.is_read_only = !opened->is_writable;
    text_copy(image->file.name, sizeof(image->file.name), opened->name);
    image->opener = opener;
    image->open = opened->file;
    image->inode = opened->inode;
    image->folder = opened->folder;
    int result = lock(image);
    if (result == 0)
        result = operation_get_attributes(opener->volume, opened->inode, &found);
    if (result != 0) {
        close_file(&image->file);
        return result;
    }
    image->file.size_bytes = (uint64_t)found.stat.st_size;
    image->file.modified_s = found.stat.st_mtim.tv_sec;
    path_owners_add_image(&image->owners, found.stat.st_uid, found.stat.st_gid);
    *file = &image->file;
    return 0;
}

// --- parents -------------------------------------------------------------------------------------

static void read_permissions(struct volume *volume, const struct attributes *of,
                             struct path_permissions *permissions)
{
    permissions->uid = of->stat.st_uid;
    permissions->gid = of->stat.st_gid;
    permissions->mode = of->stat.st_mode;
    ssize_t bytes = of->xattr_count == 0
                        ? 0
                        : operation_get_xattr(volume, of->inode, PATH_ACL_NAME, permissions->acl,
                                              PATH_ACL_BYTES_MAX);
    permissions->acl_bytes = bytes == -ENODATA ? 0 : bytes;
}

// Goes down `path` from a directory: *folder is the one that the last name stands in. Symbolic
// links are not followed: they may lead out of the volume. -EACCES: one of `owners` could not read
// the file.
static int walk(struct volume *volume, const char *path, uint64_t *folder, struct attributes *found,
                struct path_owners *owners)
{
    char name[FORMAT_NAME_BYTES_MAX + 1];
    CLEANUP_FREE struct path_permissions *permissions = memory_new(sizeof(*permissions));
    int result = operation_get_attributes(volume, *folder, found);
    if (result != 0)
        return result;
    for (path += strspn(path, "/"); *path != '\0'; path += strspn(path, "/")) {
        size_t length = strcspn(path, "/");
        if (length > FORMAT_NAME_BYTES_MAX)
            return -ENAMETOOLONG;
        memcpy(name, path, length);
        name[length] = '\0';
        path += length;
        *folder = found->inode;
        read_permissions(volume, found, permissions);
        path_owners_enter(owners, permissions);
        result = operation_lookup(volume, *folder, name, found);
        if (result != 0)
            return result;
    }
    if (!S_ISREG(found->stat.st_mode))
        return -EINVAL;
    read_permissions(volume, found, permissions);
    return path_owners_may_open(owners, permissions, false) ? 0 : -EACCES;
}

// Its owners' permissions were checked when it was first opened, as for any open file.
static int find_known(const struct export_opener *opener, unsigned depth, struct attributes *found)
{
    int result = operation_get_attributes(opener->volume, opener->known->each[depth].inode, found);
    return result == 0 && (found->generation != opener->known->each[depth].generation ||
                           found->stat.st_nlink == 0)
               ? -ENOENT
               : result;
}

// A path from the root on is one of the host that made the image, not of the volume: the library
// looks for its last name beside the child then.
static int open_parent(struct vhd_opener *self, const struct vhd_file *from, const char *path,
                       bool is_writable, struct vhd_file **file)
{
    struct export_opener *opener = (struct export_opener *)self;
    struct export_opened opened = {.folder = ((const struct image_file *)from)->folder,
                                   .name = path};
    struct path_owners owners = ((const struct image_file *)from)->owners;
    struct attributes found = {0};
    unsigned depth = ((const struct image_file *)from)->depth;
    bool is_known = opener->known != NULL && depth < opener->known->count;
    CHECK(!is_writable && depth < VHD_CHAIN_MAX - 1);
    if (!is_known && (path[0] == '/' || opened.folder == 0))
        return -ENOENT;
    int result = is_known ? find_known(opener, depth, &found)
                          : walk(opener->volume, path, &opened.folder, &found, &owners);
    opened.inode = found.inode;
    if (result == 0)
        result = operation_open(opener->volume, opened.inode, O_RDONLY, &opened.file);
    if (result != 0)
        return result;
    result = export_file_new(opener, &opened, file);
    if (result != 0) {
        operation_release(opener->volume, opened.file);
        return result;
    }
    path_owners_add_image(&owners, found.stat.st_uid, found.stat.st_gid);
    image_of(*file)->owners = owners;
    image_of(*file)->is_parent = true;
    image_of(*file)->depth = depth + 1;
    if (opener->found != NULL) {
        opener->found->count = depth + 1;
        opener->found->each[depth].inode = found.inode;
        opener->found->each[depth].generation = found.generation;
    }
    return 0;
}

void export_opener_init(struct export_opener *opener, struct volume *volume,
                        struct range_locks *range_locks, struct io_buffers *buffers)
{
    *opener = (struct export_opener){{open_parent}, volume, range_locks, buffers, NULL, NULL};
}
