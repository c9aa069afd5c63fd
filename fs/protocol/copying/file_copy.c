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
#include "fs/protocol/clone_request.h"
#include "fs/protocol/persistent_id.h"
#include "vhd/vhd.h"

enum { STEP_BYTES = 1 << 20, MARK_EVERY_BYTES = 64 << 20, FREE_PERCENT_MIN = 1 };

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

struct copying {
    struct copier *copier;
    int before, from, to;
    const struct image_copy *image; // NULL: byte for byte
    uint64_t size;
    struct changes window; // so that the memory does not grow with the extents
    char *buffer;
    uint64_t done_bytes, total_bytes, marked_bytes;
    uint64_t room_bytes; // that may be written before the next look at the free space
};

typedef int change_visitor(struct copying *copying, enum change change, uint64_t offset,
                           uint64_t length);

static int find_change(struct copying *copying, uint64_t offset, uint64_t *length,
                       enum change *change)
{
    if (copying->image != NULL)
        return copying->image->find(copying->image->context, offset, length, change);
    int result =
        changes_move_window(&copying->window, copying->before, copying->from, offset, length);
    if (result == 0)
        *change = changes_find(&copying->window, offset, length);
    return result;
}

// Neighbours are visited as one range: an aged disk has millions of small extents, and each request
// waits for the LUN.
static int visit_changes(struct copying *copying, change_visitor *visit)
{
    enum change pending = CHANGE_NONE, change = CHANGE_NONE;
    uint64_t begin = 0, offset = copying->image != NULL ? copying->image->offset : 0;
    int result = 0;
    copying->window = (struct changes){.after.count = 0};
    for (uint64_t length; result == 0 && offset < copying->size; offset += length) {
        length = copying->size - offset;
        result = find_change(copying, offset, &length, &change);
        if (result != 0 || change == pending)
            continue;
        if (pending != CHANGE_NONE)
            result = visit(copying, pending, begin, offset - begin);
        pending = change;
        begin = offset;
    }
    changes_deinit(&copying->window);
    return result == 0 && pending != CHANGE_NONE ? visit(copying, pending, begin, offset - begin)
                                                 : result;
}

static int count_change(struct copying *copying, enum change change, uint64_t offset,
                        uint64_t length)
{
    (void)offset;
    copying->total_bytes += change == CHANGE_TO_DATA ? length : 0;
    return 0;
}

int file_copy_count(int before, int after, uint64_t *bytes)
{
    struct stat found;
    if (fstat(after, &found) != 0)
        return -errno;
    struct copying copying = {.before = before, .from = after, .size = (uint64_t)found.st_size};
    int result = visit_changes(&copying, count_change);
    *bytes = copying.total_bytes;
    return result;
}

// --- the copy ------------------------------------------------------------------------------------

static int check_space(struct copying *copying, uint64_t bytes)
{
    const struct copier *copier = copying->copier;
    struct statvfs volume;
    if (bytes <= copying->room_bytes)
        return 0;
    if (fstatvfs(copying->to, &volume) != 0)
        return -errno;
    uint64_t kept_bytes = volume.f_blocks / 100 * FREE_PERCENT_MIN * volume.f_frsize;
    uint64_t free_bytes = volume.f_bavail * volume.f_frsize;
    if (free_bytes >= bytes + kept_bytes)
        copying->room_bytes = MIN(free_bytes - kept_bytes, MARK_EVERY_BYTES);
    else if (copier->make_room != NULL && copier->make_room(copier->context, bytes + kept_bytes))
        copying->room_bytes = bytes;
    else
        return -ENOSPC;
    return 0;
}

static int put_zeroes(const struct copying *copying, uint64_t offset, uint64_t length)
{
    if (copying->image != NULL)
        return vhd_image_zero(copying->image->to, offset, length);
    return fallocate(copying->to, FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE, (off_t)offset,
                     (off_t)length) == 0
               ? 0
               : -errno;
}

static int copy_bytes(const struct copying *copying, uint64_t offset, size_t length)
{
    errno = EIO; // of a short read
    if (pread(copying->from, copying->buffer, length, (off_t)offset) != (ssize_t)length)
        return -errno;
    errno = ENOSPC; // of a short write
    return pwrite(copying->to, copying->buffer, length, (off_t)offset) == (ssize_t)length ? 0
                                                                                          : -errno;
}

// How much of an image is zeroes is known only when it has been read, so it is not refused ahead.
static int copy_of_image(struct copying *copying, uint64_t offset, size_t length)
{
    const struct image_copy *image = copying->image;
    int result = 0;
    if (copying->done_bytes - copying->marked_bytes >= MARK_EVERY_BYTES) {
        copying->marked_bytes = copying->done_bytes;
        result = image->mark(image->context, offset);
    }
    if (result == 0)
        result = vhd_image_read(image->from, offset, copying->buffer, length);
    if (result != 0 || memory_is_zero(copying->buffer, length))
        return result != 0 ? result : put_zeroes(copying, offset, length);
    result = check_space(copying, length);
    if (result != 0)
        return result;
    copying->room_bytes -= length;
    return vhd_image_write(image->to, offset, copying->buffer, length);
}

static int copy_change(struct copying *copying, enum change change, uint64_t offset,
                       uint64_t length)
{
    struct copier *copier = copying->copier;
    if (change == CHANGE_TO_ZEROES)
        return put_zeroes(copying, offset, length);
    for (uint64_t end = offset + length; offset < end; offset += length) {
        length = MIN(end - offset, STEP_BYTES);
        int result = copying->image != NULL ? copy_of_image(copying, offset, length)
                                            : copy_bytes(copying, offset, length);
        if (result != 0)
            return result;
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

static int copy_changes(struct copying *copying)
{
    CLEANUP_FREE char *buffer = memory_resize(NULL, STEP_BYTES, 1);
    copying->buffer = buffer;
    int result = visit_changes(copying, copy_change);
    progress_clear(&copying->copier->progress);
    return result;
}

int file_copy(struct copier *copier, int before, int from, int to)
{
    struct copying copying = {.copier = copier, .before = before, .from = from, .to = to};
    struct stat source, target;
    int result = file_copy_clone(from, to);
    if (result != -EXDEV)
        return result == 0 && fsync(to) != 0 ? -errno : result;
    if (fstat(from, &source) != 0 || fstat(to, &target) != 0)
        return -errno;
    copying.size = (uint64_t)source.st_size;
    result = visit_changes(&copying, count_change);
    if (result == 0)
        result = check_space(&copying, copying.total_bytes);
    if (result == 0 && source.st_size != target.st_size && ftruncate(to, source.st_size) != 0)
        result = -errno;
    if (result != 0)
        return result;
    posix_fadvise(from, 0, 0, POSIX_FADV_RANDOM); // read-ahead would read what has not changed
    result = copy_changes(&copying);
    return result == 0 && fsync(to) != 0 ? -errno : result;
}

int file_copy_image(struct copier *copier, const struct image_copy *image)
{
    struct vhd_information disk;
    vhd_image_information(image->from, &disk);
    struct copying copying = {
        .copier = copier, .to = image->file, .image = image, .size = disk.size_bytes};
    // Only the progress needs the count. A guest may be waiting for a copy that shows none.
    bool is_shown = copier->progress.out != NULL || copier->progress.descriptor > 0;
    int result = is_shown ? visit_changes(&copying, count_change) : 0;
    return result == 0 ? copy_changes(&copying) : result;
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
