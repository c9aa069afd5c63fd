// SPDX-License-Identifier: Apache-2.0
#include "vhd/file_posix.h"

#include <errno.h>
#include <fcntl.h>
#include <linux/falloc.h>
#include <linux/fs.h>
#include <linux/magic.h>
#include <linux/openat2.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/vfs.h>
#include <unistd.h>

#include "fs/base/cleanup.h"
#include "fs/base/memory.h"
#include "vhd/file_locks.h"

struct posix_file {
    struct vhd_file file; // first
    int fd;
    struct timespec modified; // when it was opened
    bool shares_by_copy;      // copy_file_range shares extents here
    char *folder;             // paths to parents begin there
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

static int find_data(struct vhd_file *file, uint64_t offset, uint64_t *begin, uint64_t *end)
{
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
    close(posix->fd);
    free(posix->folder);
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

static char *folder_of(const char *folder, const char *path)
{
    const char *slash = strrchr(path, '/');
    size_t length = slash == NULL ? 0 : (size_t)(slash - path) + 1;
    size_t before = path[0] == '/' || folder == NULL ? 0 : strlen(folder);
    char *joined = memory_new(before + length + sizeof("./"));
    if (before > 0)
        memcpy(joined, folder, before);
    memcpy(joined + before, path, length);
    if (joined[0] == '\0')
        memcpy(joined, "./", 2);
    return joined;
}

static bool is_fuse(int fd)
{
    struct statfs status;
    return fstatfs(fd, &status) == 0 && status.f_type == FUSE_SUPER_MAGIC;
}

// Takes `fd` over.
static int wrap(int fd, const char *folder, const char *path, bool is_writable,
                struct vhd_file **file)
{
    struct stat status;
    off_t size = fstat(fd, &status) == 0 ? lseek(fd, 0, SEEK_END) : -1;
    if (size < 0 || (!S_ISREG(status.st_mode) && !S_ISBLK(status.st_mode))) {
        int error = size < 0 ? errno : EINVAL;
        close(fd);
        return -error;
    }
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
    posix->folder = folder_of(folder, path);
    *file = &posix->file;
    return 0;
}

// Below `folder`, and never into another mount.
static int open_inside(const char *folder, const char *path, int flags)
{
    struct open_how how = {.flags = (uint64_t)flags,
                           .resolve = RESOLVE_NO_XDEV | RESOLVE_NO_MAGICLINKS};
    CLEANUP_CLOSE int at = open(folder, O_PATH | O_DIRECTORY | O_CLOEXEC);
    return at < 0 ? -1 : (int)syscall(SYS_openat2, at, path, &how, sizeof(how));
}

static int open_file(struct vhd_opener *opener, const struct vhd_file *from, const char *path,
                     bool is_writable, struct vhd_file **file)
{
    // A FIFO would wait for its other end.
    int flags = (is_writable ? O_RDWR : O_RDONLY) | O_CLOEXEC | O_NONBLOCK;
    const char *folder = from == NULL ? NULL : ((const struct posix_file *)from)->folder;
    int fd = from == NULL ? open(path, flags) : open_inside(folder, path, flags);
    if (fd < 0)
        return -errno;
    unsigned how = ((struct vhd_posix_opener *)opener)->flags;
    int result = how & VHD_POSIX_NO_LOCK ? 0 : lock_file(fd, is_writable);
    if (result < 0) {
        close(fd);
        return result;
    }
    return wrap(fd, folder, path, is_writable, file);
}

void vhd_posix_opener_init(struct vhd_posix_opener *opener, unsigned flags)
{
    *opener = (struct vhd_posix_opener){.opener = {.open = open_file}, .flags = flags};
}

int vhd_posix_create(const char *path, struct vhd_file **file)
{
    int fd = open(path, O_RDWR | O_CREAT | O_EXCL | O_CLOEXEC, 0666);
    if (fd < 0)
        return -errno;
    int result = lock_file(fd, true);
    if (result < 0) {
        close(fd);
        return result;
    }
    return wrap(fd, NULL, path, true, file);
}
