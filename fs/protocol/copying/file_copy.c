// SPDX-License-Identifier: Apache-2.0
#include "fs/protocol/copying/file_copy.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/param.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <sys/xattr.h>
#include <unistd.h>

#include "base/cleanup.h"
#include "base/host/clock.h"
#include "base/host/stop_request.h"
#include "base/memory.h"
#include "fs/protocol/changes.h"
#include "fs/protocol/clone_request.h"
#include "fs/protocol/persistent_id.h"

enum { STEP_BYTES = 1 << 20, FREE_PERCENT_MIN = 1 };

int file_copy_clone(int from, int to)
{
    struct stat source, target;
    uint64_t token;
    if (fstat(from, &source) != 0 || fstat(to, &target) != 0 || source.st_dev != target.st_dev ||
        ioctl(from, LUNFS_IOC_CLONE_SOURCE, &token) != 0)
        return -EXDEV;
    return ioctl(to, LUNFS_IOC_CLONE, &token) == 0 ? 0 : -errno;
}

// --- changes -------------------------------------------------------------------------------------

typedef int change_visitor(void *context, enum change change, uint64_t offset, uint64_t length);

// By windows, so that the memory does not grow with the extents. Neighbours are visited as one
// range: an aged disk has millions of small extents, and each request waits for the LUN.
static int visit_changes(int before, int after, change_visitor *visit, void *context)
{
    struct changes changes = {.after.count = 0};
    struct stat status;
    enum change pending = CHANGE_NONE;
    uint64_t begin = 0, offset = 0;
    int result = fstat(after, &status) == 0 ? 0 : -errno;
    for (uint64_t length; result == 0 && offset < (uint64_t)status.st_size; offset += length) {
        length = (uint64_t)status.st_size - offset;
        result = changes_move_window(&changes, before, after, offset, &length);
        enum change change = result == 0 ? changes_find(&changes, offset, &length) : pending;
        if (change == pending)
            continue;
        if (pending != CHANGE_NONE)
            result = visit(context, pending, begin, offset - begin);
        pending = change;
        begin = offset;
    }
    changes_deinit(&changes);
    return result == 0 && pending != CHANGE_NONE ? visit(context, pending, begin, offset - begin)
                                                 : result;
}

static int count_change(void *bytes, enum change change, uint64_t offset, uint64_t length)
{
    (void)offset;
    *(uint64_t *)bytes += change == CHANGE_TO_DATA ? length : 0;
    return 0;
}

int file_copy_count(int before, int after, uint64_t *bytes)
{
    *bytes = 0;
    return visit_changes(before, after, count_change, bytes);
}

struct copying {
    struct copier *copier;
    int from, to;
    char *buffer;
    uint64_t done_bytes, total_bytes;
};

static int copy_change(void *context, enum change change, uint64_t offset, uint64_t length)
{
    struct copying *copying = context;
    struct copier *copier = copying->copier;
    if (change == CHANGE_TO_ZEROES)
        return fallocate(copying->to, FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE, (off_t)offset,
                         (off_t)length) == 0
                   ? 0
                   : -errno;
    for (uint64_t end = offset + length; offset < end; offset += length) {
        length = MIN(end - offset, STEP_BYTES);
        errno = EIO; // of a short read
        if (pread(copying->from, copying->buffer, length, (off_t)offset) != (ssize_t)length)
            return -errno;
        errno = ENOSPC; // of a short write
        if (pwrite(copying->to, copying->buffer, length, (off_t)offset) != (ssize_t)length)
            return -errno;
        copier->copied_bytes += length;
        copying->done_bytes += length;
        progress_update(&copier->progress, clock_now_ns(CLOCK_MONOTONIC), copying->done_bytes,
                        copying->total_bytes);
        if (stop_request_has_come(copier->stop) ||
            (copier->continues != NULL && !copier->continues(copier->context)))
            return -ECANCELED;
    }
    return 0;
}

static int check_space(int to, uint64_t bytes)
{
    struct statvfs volume;
    if (bytes == 0)
        return 0;
    if (fstatvfs(to, &volume) != 0)
        return -errno;
    uint64_t kept = volume.f_blocks / 100 * FREE_PERCENT_MIN;
    return bytes / volume.f_frsize + kept < volume.f_bavail ? 0 : -ENOSPC;
}

int file_copy(struct copier *copier, int before, int from, int to)
{
    struct copying copying = {.copier = copier, .from = from, .to = to};
    struct stat source, target;
    int result = file_copy_clone(from, to);
    if (result != -EXDEV)
        return result == 0 && fsync(to) != 0 ? -errno : result;
    if (fstat(from, &source) != 0 || fstat(to, &target) != 0)
        return -errno;
    result = file_copy_count(before, from, &copying.total_bytes);
    if (result == 0)
        result = check_space(to, copying.total_bytes);
    if (result == 0 && source.st_size != target.st_size && ftruncate(to, source.st_size) != 0)
        result = -errno;
    if (result != 0)
        return result;
    CLEANUP_FREE char *buffer = memory_resize(NULL, STEP_BYTES, 1);
    copying.buffer = buffer;
    posix_fadvise(from, 0, 0, POSIX_FADV_RANDOM); // read-ahead would read what has not changed
    result = visit_changes(before, from, copy_change, &copying);
    progress_clear(&copier->progress);
    return result == 0 && fsync(to) != 0 ? -errno : result;
}

// --- attributes ----------------------------------------------------------------------------------

int file_copy_attributes(int from, int to)
{
    struct stat found;
    CLEANUP_FREE char *names = memory_resize(NULL, XATTR_LIST_MAX + XATTR_SIZE_MAX, 1);
    char *value = names + XATTR_LIST_MAX;
    if (fstat(from, &found) != 0 || fchown(to, found.st_uid, found.st_gid) != 0)
        return -errno;
    // Such as an ACL that it has inherited, or a grant that was revoked since the last call.
    ssize_t length = flistxattr(to, names, XATTR_LIST_MAX);
    for (ssize_t at = 0; at < length; at += (ssize_t)strlen(names + at) + 1) {
        if (!persistent_id_is_attribute(names + at) && fgetxattr(from, names + at, NULL, 0) < 0 &&
            errno == ENODATA && fremovexattr(to, names + at) != 0)
            return -errno;
    }
    length = flistxattr(from, names, XATTR_LIST_MAX);
    for (ssize_t at = 0; at < length; at += (ssize_t)strlen(names + at) + 1) {
        if (persistent_id_is_attribute(names + at))
            continue;
        ssize_t size = fgetxattr(from, names + at, value, XATTR_SIZE_MAX);
        if (size < 0 || fsetxattr(to, names + at, value, (size_t)size, 0) != 0)
            return -errno;
    }
    return fchmod(to, found.st_mode & ALLPERMS) == 0 ? 0 : -errno;
}
