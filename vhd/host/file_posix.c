// SPDX-License-Identifier: Apache-2.0
#include "vhd/host/file_posix.h"

#include <errno.h>
#include <fcntl.h>
#include <linux/falloc.h>
#include <linux/fs.h>
#include <linux/magic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/stat.h>
#include <sys/vfs.h>
#include <unistd.h>

#include "base/cleanup.h"
#include "base/host/draft.h"
#include "base/host/path_beneath.h"
#include "base/host/path_walk.h"
#include "base/memory.h"
#include "vhd/host/file_locks.h"

struct posix_file {
    struct vhd_file file; // first
    int fd;
    struct timespec modified;      // when it was opened
    bool shares_by_copy;           // copy_file_range shares extents here
    struct path_walk walk;         // paths to parents begin in its folder
    struct draft draft;            // until vhd_posix_commit
    uint64_t data_begin, data_end; // the last answer of find_data
};

static int fd_of(const struct vhd_file *file)
{
    return ((const struct posix_file *)file)->fd;
}

// --- operations ------------------------------------------------------------------------------

static int read_all(struct vhd_file *file, uint64_t offset, void *buffer, size_t length)
{
    while (length > 0) {
        ssize_t got = pread(fd_of(file), buffer, length, (off_t)offset);
        if (got < 0 && errno == EINTR)
            continue;
        if (got <= 0)
            return got < 0 ? -errno : -EIO; // it has become shorter under us
        buffer = (uint8_t *)buffer + got;
        offset += (uint64_t)got;
        length -= (size_t)got;
    }
    return 0;
}

static int write_all(struct vhd_file *file, uint64_t offset, const void *buffer, size_t length)
{
    while (length > 0) {
        ssize_t put = pwrite(fd_of(file), buffer, length, (off_t)offset);
        if (put < 0 && errno == EINTR)
            continue;
        if (put <= 0)
            return put < 0 ? -errno : -EIO;
        buffer = (const uint8_t *)buffer + put;
        offset += (uint64_t)put;
        length -= (size_t)put;
    }
    return 0;
}

static int zero(struct vhd_file *file, uint64_t offset, uint64_t length)
{
    static uint8_t zeroes[64 << 10]; // as a constant they would stand in the program's file
    if (fallocate(fd_of(file), FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE, (off_t)offset,
                  (off_t)length) == 0)
        return 0;
    if (errno != EOPNOTSUPP)
        return -errno;
    int result = 0;
    for (uint64_t done = 0; result == 0 && done < length; done += sizeof(zeroes))
        result = write_all(file, offset + done, zeroes,
                           length - done < sizeof(zeroes) ? length - done : sizeof(zeroes));
    return result;
}

static int resize(struct vhd_file *file, uint64_t bytes)
{
    return ftruncate(fd_of(file), (off_t)bytes) == 0 ? 0 : -errno;
}

static int flush(struct vhd_file *file)
{
    return fdatasync(fd_of(file)) == 0 ? 0 : -errno;
}

// SEEK_HOLE passes every extent up to the hole, so a copy must not ask again for each part.
static int find_data(struct vhd_file *file, uint64_t offset, uint64_t *begin, uint64_t *end)
{
    struct posix_file *posix = (struct posix_file *)file;
    if (file->is_read_only && offset >= posix->data_begin && offset < posix->data_end) {
        *begin = offset;
        *end = posix->data_end;
        return 0;
    }
    off_t data = lseek(fd_of(file), (off_t)offset, SEEK_DATA);
    *begin = *end = file->size_bytes;
    if (data < 0 && errno == ENXIO) // a hole up to the end
        return 0;
    off_t hole = data < 0 ? -1 : lseek(fd_of(file), data, SEEK_HOLE);
    if (data < 0 || hole < 0) { // it cannot tell
        *begin = offset;
        return 0;
    }
    if ((uint64_t)data < file->size_bytes)
        *begin = (uint64_t)data;
    if ((uint64_t)hole < file->size_bytes)
        *end = (uint64_t)hole;
    posix->data_begin = *begin;
    posix->data_end = *end;
    return 0;
}

// FICLONERANGE where the kernel has it. A FUSE file system never gets it; there copy_file_range is
// the way to share (lunfs does), or to copy without us. Elsewhere it would write zeroes where we
// skip them.
static int share(struct vhd_file *file, uint64_t offset, struct vhd_file *to, uint64_t to_offset,
                 uint64_t length)
{
    struct file_clone_range range = {
        .src_fd = fd_of(file),
        .src_offset = offset,
        .src_length = length,
        .dest_offset = to_offset,
    };
    if (!((struct posix_file *)to)->shares_by_copy)
        return ioctl(fd_of(to), FICLONERANGE, &range) == 0 ? 0 : -EOPNOTSUPP;
    off_t from = (off_t)offset, target = (off_t)to_offset;
    while (length > 0) {
        ssize_t done = copy_file_range(fd_of(file), &from, fd_of(to), &target, length, 0);
        if (done <= 0)
            return -EOPNOTSUPP; // what was done already is written once more
        length -= (size_t)done;
    }
    return 0;
}

static void close_file(struct vhd_file *file)
{
    struct posix_file *posix = (struct posix_file *)file;
    const struct timespec times[2] = {{.tv_nsec = UTIME_OMIT}, posix->modified};
    if (file->keeps_time)
        futimens(posix->fd, times); // else children ask for a relink, and lose nothing
    // FUSE would end the locks only after close(2) has returned, too late for the next open.
    (void)fcntl(posix->fd, F_OFD_SETLK, &(struct flock){.l_type = F_UNLCK});
    close(posix->fd);
    draft_discard(&posix->draft);
    close(posix->walk.folder);
    free(posix);
}

static const struct vhd_file_operations operations = {
    .read = read_all,
    .write = write_all,
    .zero = zero,
    .resize = resize,
    .flush = flush,
    .find_data = find_data,
    .share = share,
    .close = close_file,
};

// --- locks -----------------------------------------------------------------------------------

static int lock_range(int fd, short type, off_t first, off_t count)
{
    struct flock lock = {.l_type = type, .l_whence = SEEK_SET, .l_start = first, .l_len = count};
    if (fcntl(fd, F_OFD_SETLK, &lock) == 0)
        return 0;
    return errno == EAGAIN || errno == EACCES ? -EBUSY : 0; // a file system without locks
}

static bool is_written_by_others(int fd)
{
    struct flock lock = {.l_type = F_WRLCK,
                         .l_whence = SEEK_SET,
                         .l_start = VHD_LOCK_DOES + VHD_LOCK_WRITE,
                         .l_len = 1};
    return fcntl(fd, F_OFD_GETLK, &lock) == 0 && lock.l_type != F_UNLCK;
}

// A writer is alone; readers let others read.
static int lock_file(int fd, bool is_writable)
{
    if (is_writable)
        return lock_range(fd, F_WRLCK, VHD_LOCK_DOES, VHD_LOCK_END - VHD_LOCK_DOES);
    int result = lock_range(fd, F_RDLCK, VHD_LOCK_FORBIDS + VHD_LOCK_WRITE, 1);
    return result == 0 && is_written_by_others(fd) ? -EBUSY : result;
}

// --- opening ---------------------------------------------------------------------------------

static bool is_fuse(int fd)
{
    struct statfs status;
    return fstatfs(fd, &status) == 0 && status.f_type == FUSE_SUPER_MAGIC;
}

// Takes `fd` and the walk's folder over, unless it fails.
static int wrap(int fd, const struct path_walk *walk, const char *path, bool is_writable,
                struct vhd_file **file)
{
    struct stat status;
    off_t size = fstat(fd, &status) == 0 ? lseek(fd, 0, SEEK_END) : -1;
    if (size < 0 || (!S_ISREG(status.st_mode) && !S_ISBLK(status.st_mode)))
        return size < 0 ? -errno : -EINVAL;
    struct posix_file *posix = memory_new(sizeof(*posix));
    posix->file = (struct vhd_file){
        .operations = &operations,
        .size_bytes = (uint64_t)size,
        .modified_s = status.st_mtim.tv_sec,
        .identity = {status.st_dev, status.st_ino},
        .is_read_only = !is_writable,
    };
    text_copy(posix->file.name, sizeof(posix->file.name), path);
    posix->fd = fd;
    posix->modified = status.st_mtim;
    posix->shares_by_copy = is_fuse(fd);
    posix->walk = *walk;
    path_owners_add_image(&posix->walk.owners, status.st_uid, status.st_gid);
    *file = &posix->file;
    return 0;
}

// Releases `fd`, which may be an error, and the walk's folder if it fails.
static int lock_and_wrap(int fd, const struct path_walk *walk, const char *path, bool is_writable,
                         unsigned flags, struct vhd_file **file)
{
    int result = fd < 0 ? fd : path_walk_may_open(&walk->owners, fd, is_writable) ? 0 : -EACCES;
    if (result == 0 && !(flags & VHD_POSIX_NO_LOCK))
        result = lock_file(fd, is_writable);
    if (result == 0)
        result = wrap(fd, walk, path, is_writable, file);
    if (result < 0) {
        cleanup_close_descriptor(&fd);
        cleanup_close_descriptor(&walk->folder);
    }
    return result;
}

// The library has one error for all that an owner may not do.
static int resolve(struct path_walk *walk, int directory, const char *path, bool stays_in_mount)
{
    int result = path_walk_resolve(walk, directory, path, stays_in_mount, NULL);
    return result == -ENOLINK ? -EACCES : result;
}

// The caller's own path may name a block device.
static int open_named(struct path_walk *walk, const char *path, int flags)
{
    struct stat status;
    int result = resolve(walk, AT_FDCWD, path, false);
    if (result < 0)
        return result;
    if (fstatat(walk->folder, walk->name, &status, 0) != 0)
        return -errno;
    if (!S_ISREG(status.st_mode) && !S_ISBLK(status.st_mode))
        return S_ISDIR(status.st_mode) ? -EISDIR : -EINVAL;
    int fd = openat(walk->folder, walk->name, flags | walk->open_flag);
    return fd < 0 ? -errno : fd;
}

// VOLUME/.lunvm has the tokens of the web console, whose operators can upload an image and allow it
// the whole volume. A folder whose path is unknown counts too.
static bool is_private(int folder)
{
    char link[32], path[PATH_MAX + 2];
    snprintf(link, sizeof(link), "/proc/self/fd/%d", folder);
    ssize_t length = readlink(link, path, PATH_MAX);
    if (length < 0 || length == PATH_MAX)
        return true;
    memcpy(path + length, "/", sizeof("/"));
    return strstr(path, "/.lunvm/") != NULL;
}

// Nor may such an image name a VM's TPM state, UEFI variables or saved memory, none of which has an
// extension.
static bool is_state_of_vm(const struct path_walk *walk)
{
    const char *dot = strrchr(walk->name, '.');
    return (dot == NULL || dot == walk->name) && faccessat(walk->folder, "vm.json", F_OK, 0) == 0;
}

// A path from an image names a regular file. Windows does not keep to the case of names.
static int open_referenced(const struct vhd_posix_opener *opener, const struct posix_file *from,
                           struct path_walk *walk, const char *path, int flags)
{
    bool is_confined = opener->flags & VHD_POSIX_CONFINED;
    walk->owners = from->walk.owners;
    int result = resolve(walk, from->walk.folder, path, !is_confined);
    if (result < 0)
        return result;
    if (is_confined && !path_walk_ends_in(walk, from->walk.folder, false)) {
        if (opener->allowed < 0 || !path_walk_ends_in(walk, opener->allowed, true))
            return -EPERM;
        if (is_private(walk->folder))
            return -EACCES;
    }
    if (is_confined && is_state_of_vm(walk))
        return -EACCES;
    int fd = path_beneath_open(walk->folder, walk->name, flags, 0);
    if (fd == -ENOENT && !(opener->flags & VHD_POSIX_EXACT_CASE) && path_walk_ignore_case(walk))
        fd = path_beneath_open(walk->folder, walk->name, flags, 0);
    return fd;
}

static int open_file(struct vhd_opener *opener, const struct vhd_file *from, const char *path,
                     bool is_writable, struct vhd_file **file)
{
    const struct vhd_posix_opener *posix = (struct vhd_posix_opener *)opener;
    struct path_walk walk = {.folder = -1};
    // A FIFO would wait for its other end.
    int flags = (is_writable ? O_RDWR : O_RDONLY) | O_CLOEXEC | O_NONBLOCK;
    int fd = from == NULL
                 ? open_named(&walk, path, flags)
                 : open_referenced(posix, (const struct posix_file *)from, &walk, path, flags);
    return lock_and_wrap(fd, &walk, path, is_writable, posix->flags, file);
}

void vhd_posix_opener_init(struct vhd_posix_opener *opener, unsigned flags)
{
    *opener =
        (struct vhd_posix_opener){.opener = {.open = open_file}, .flags = flags, .allowed = -1};
}

// Finds the directory of a file that does not exist yet.
static int resolve_new(struct path_walk *walk, const char *path)
{
    struct stat status;
    int result = lstat(path, &status) == 0 ? -EEXIST : resolve(walk, AT_FDCWD, path, false);
    if (result == 0 && !path_walk_may_open(&walk->owners, walk->folder, true))
        result = -EACCES;
    walk->owners = (struct path_owners){0}; // the new file is the caller's
    return result;
}

int vhd_posix_create(const char *path, struct vhd_file **file)
{
    struct path_walk walk = {.folder = -1};
    int fd = resolve_new(&walk, path);
    if (fd == 0)
        fd = path_beneath_open(walk.folder, walk.name, O_RDWR | O_CREAT | O_EXCL, 0600);
    return lock_and_wrap(fd, &walk, path, true, 0, file);
}

int vhd_posix_create_unnamed(const char *path, struct vhd_file **file)
{
    struct path_walk walk = {.folder = -1};
    struct draft draft;
    int result = resolve_new(&walk, path);
    draft_init(&draft, walk.folder, "lunvhd-", ".partial");
    int fd = result < 0 ? result : draft_open(&draft);
    result = fd < 0 ? fd : lock_file(fd, true);
    if (result == 0)
        result = wrap(fd, &walk, path, true, file);
    if (result == 0) {
        ((struct posix_file *)*file)->draft = draft;
        return 0;
    }
    cleanup_close_descriptor(&fd);
    draft_discard(&draft);
    cleanup_close_descriptor(&walk.folder);
    return result;
}

int vhd_posix_commit(struct vhd_file *file)
{
    struct posix_file *posix = (struct posix_file *)file;
    return draft_publish(&posix->draft, posix->fd, posix->walk.name, false);
}

static const struct posix_file *opened_file(const struct vhd_file *file)
{
    return (const struct posix_file *)(file->viewed != NULL ? file->viewed : file);
}

int vhd_posix_descriptor(const struct vhd_file *file)
{
    return opened_file(file)->fd;
}

int vhd_posix_folder(const struct vhd_file *file)
{
    return opened_file(file)->walk.folder;
}

static int open_unlocked(const char *path, struct vhd_file **file)
{
    struct vhd_posix_opener opener;
    vhd_posix_opener_init(&opener, VHD_POSIX_NO_LOCK);
    return open_file(&opener.opener, NULL, path, false, file);
}

int vhd_posix_probe(const char *path, enum vhd_content named, struct vhd_probe *probe)
{
    struct vhd_file *file = NULL;
    int result = open_unlocked(path, &file);
    if (result < 0)
        return result;
    result = vhd_probe(file, named, probe);
    vhd_file_close(file);
    return result;
}

int vhd_posix_capacity(const char *path, enum vhd_content named, uint64_t *bytes)
{
    struct vhd_file *file = NULL;
    int result = open_unlocked(path, &file);
    return result < 0 ? result : vhd_probe_capacity(file, named, bytes);
}
