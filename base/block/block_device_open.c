// SPDX-License-Identifier: Apache-2.0
#include "base/block/block_device_open.h"

#include <errno.h>
#include <fcntl.h>
#include <linux/falloc.h>
#include <linux/fs.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/stat.h>
#include <sys/sysmacros.h>
#include <unistd.h>

#include "base/block/block_device.h"
#include "base/cleanup.h"

// --- blocking calls --------------------------------------------------------------------------

int block_device_pread(int fd, void *buffer, size_t length, uint64_t offset)
{
    uint8_t *bytes = buffer;
    while (length > 0) {
        ssize_t done = pread(fd, bytes, length, (off_t)offset);
        if (done < 0 && errno == EINTR)
            continue;
        if (done <= 0)
            return done < 0 ? -errno : -EIO;
        bytes += done;
        offset += (uint64_t)done;
        length -= (size_t)done;
    }
    return 0;
}

int block_device_pwrite(int fd, const void *buffer, size_t length, uint64_t offset)
{
    const uint8_t *bytes = buffer;
    while (length > 0) {
        ssize_t done = pwrite(fd, bytes, length, (off_t)offset);
        if (done < 0 && errno == EINTR)
            continue;
        if (done <= 0)
            return done < 0 ? -errno : -EIO;
        bytes += done;
        offset += (uint64_t)done;
        length -= (size_t)done;
    }
    return 0;
}

// Not repeated after an error: the kernel reports a failed write-back once, a second call would
// find nothing wrong.
int block_device_sync(int fd)
{
    return fdatasync(fd) == 0 ? 0 : -errno;
}

uint64_t block_device_size(const struct block_device_opened *opened)
{
    uint64_t size = 0;
    struct stat status;
    if (opened->is_block_device)
        return ioctl(opened->fd, BLKGETSIZE64, &size) == 0 ? size : 0;
    return fstat(opened->fd, &status) == 0 ? (uint64_t)status.st_size : 0;
}

int block_device_zero(const struct block_device_opened *opened, uint64_t offset, uint64_t length)
{
    uint64_t range[2] = {offset, length};
    return ioctl(opened->fd, BLKZEROOUT, range) == 0 ? 0 : -errno;
}

int block_device_discard(const struct block_device_opened *opened, uint64_t offset, uint64_t length)
{
    uint64_t range[2] = {offset, length};
    int failed = opened->is_block_device
                     ? ioctl(opened->fd, BLKDISCARD, range)
                     : fallocate(opened->fd, FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE,
                                 (off_t)offset, (off_t)length);
    return failed == 0 ? 0 : errno == ENOTTY ? -EOPNOTSUPP : -errno;
}

// --- what the device is ----------------------------------------------------------------------

enum { ATTRIBUTE_BYTES = 32 };

// What the kernel says of a disk; a partition has its disk's. False: nothing.
static bool read_attribute(dev_t device, const char *attribute, char value[ATTRIBUTE_BYTES])
{
    static const char *const forms[] = {
        "/sys/dev/block/%u:%u/%s",
        "/sys/dev/block/%u:%u/../%s",
    };
    for (size_t i = 0; i < sizeof(forms) / sizeof(forms[0]); i++) {
        char path[128];
        snprintf(path, sizeof(path), forms[i], major(device), minor(device), attribute);
        CLEANUP_CLOSE int fd = open(path, O_RDONLY | O_CLOEXEC);
        memset(value, 0, ATTRIBUTE_BYTES);
        if (fd >= 0 && read(fd, value, ATTRIBUTE_BYTES - 1) > 0)
            return true;
    }
    return false;
}

// "write back", or not to be told: then it must be flushed.
static bool queue_has_volatile_cache(dev_t device)
{
    char value[ATTRIBUTE_BYTES];
    return !read_attribute(device, "queue/write_cache", value) ||
           strncmp(value, "write through", strlen("write through")) != 0;
}

bool block_device_gains_cache(struct block_device_opened *opened)
{
    struct stat status;
    char value[ATTRIBUTE_BYTES];
    if (opened->has_volatile_cache || opened->fd < 0 || fstat(opened->fd, &status) != 0 ||
        !read_attribute(status.st_rdev, "queue/write_cache", value))
        return false;
    opened->has_volatile_cache = strncmp(value, "write back", strlen("write back")) == 0;
    return opened->has_volatile_cache;
}

// 0: nobody knows.
static uint64_t read_number(dev_t device, const char *attribute)
{
    char value[ATTRIBUTE_BYTES];
    return read_attribute(device, attribute, value) ? strtoull(value, NULL, 10) : 0;
}

static int identify_block_device(struct block_device_opened *opened, dev_t device)
{
    int sector = 0;
    if (ioctl(opened->fd, BLKGETSIZE64, &opened->size_bytes) != 0 ||
        ioctl(opened->fd, BLKSSZGET, &sector) != 0)
        return -errno;
    if (sector <= 0 || sector > BLOCK_BYTES)
        return -EINVAL;
    opened->is_block_device = true;
    opened->sector_bytes = (uint32_t)sector;
    opened->has_volatile_cache = queue_has_volatile_cache(device);
    opened->takes_discards = read_number(device, "queue/discard_max_bytes") > 0;
    opened->makes_zeros = read_number(device, "queue/write_zeroes_max_bytes") > 0;
    opened->disk_sequence = read_number(device, "diskseq");
    return 0;
}

// Whether direct reads of `bytes` are accepted. An empty file tells nothing: it reads 0 bytes.
static bool reads_directly(int fd, size_t bytes)
{
    CLEANUP_FREE void *buffer = block_buffer_new(BLOCK_BYTES);
    ssize_t done;
    do {
        done = pread(fd, buffer, bytes, 0);
    } while (done < 0 && errno == EINTR);
    return done >= 0 || errno != EINVAL;
}

static void leave_direct(struct block_device_opened *opened)
{
    int flags = fcntl(opened->fd, F_GETFL);
    if (flags >= 0 && fcntl(opened->fd, F_SETFL, flags & ~O_DIRECT) == 0)
        opened->is_direct = false;
}

// The sector of a file is what its file system takes for direct I/O.
static int identify_file(struct block_device_opened *opened, uint64_t size, unsigned flags)
{
    opened->size_bytes = size;
    opened->sector_bytes = 512;
    opened->has_volatile_cache = true;
    if (!opened->is_direct || reads_directly(opened->fd, 512))
        return 0;
    opened->sector_bytes = BLOCK_BYTES;
    if (reads_directly(opened->fd, BLOCK_BYTES))
        return 0;
    if (flags & BLOCK_DEVICE_ALLOW_BUFFERED)
        leave_direct(opened);
    return opened->is_direct ? -EINVAL : 0;
}

static int open_descriptor(const char *path, unsigned flags, bool is_block,
                           struct block_device_opened *opened)
{
    int mode = O_CLOEXEC | (flags & BLOCK_DEVICE_READ_ONLY ? O_RDONLY : O_RDWR);
    if (is_block && (flags & BLOCK_DEVICE_EXCLUSIVE))
        mode |= O_EXCL;
    opened->fd = open(path, mode | O_DIRECT);
    opened->is_direct = opened->fd >= 0;
    if (opened->fd < 0 && errno == EINVAL && !is_block && (flags & BLOCK_DEVICE_ALLOW_BUFFERED))
        opened->fd = open(path, mode);
    return opened->fd >= 0 ? 0 : -errno;
}

static int identify(struct block_device_opened *opened, unsigned flags)
{
    struct stat status;
    if (fstat(opened->fd, &status) != 0)
        return -errno;
    if (S_ISBLK(status.st_mode))
        return identify_block_device(opened, status.st_rdev);
    if (S_ISREG(status.st_mode))
        return identify_file(opened, (uint64_t)status.st_size, flags);
    return -ENOTBLK;
}

int block_device_open_path(const char *path, unsigned flags, struct block_device_opened *opened)
{
    struct stat status;
    *opened = (struct block_device_opened){.fd = -1};
    if (stat(path, &status) != 0)
        return -errno;
    if (!S_ISBLK(status.st_mode) && !S_ISREG(status.st_mode)) // opening a FIFO would block
        return -ENOTBLK;
    int result = open_descriptor(path, flags, S_ISBLK(status.st_mode), opened);
    if (result == 0)
        result = identify(opened, flags);
    if (result < 0 && opened->fd >= 0) {
        close(opened->fd);
        opened->fd = -1;
    }
    return result;
}

// --- devices that a mount holds ----------------------------------------------------------------

// Far beyond the end of any LUN, and beyond the locks of the slots (fs/guard/guard_lock.c).
static const off_t mark_byte = ((off_t)1 << 62) + 4096;

int block_device_mark_mounted(int fd)
{
    struct flock lock = {.l_type = F_RDLCK, .l_start = mark_byte, .l_len = 1};
    return fcntl(fd, F_OFD_SETLK, &lock) == 0 ? 0 : -errno;
}

bool block_device_is_marked_mounted(int fd)
{
    struct flock lock = {.l_type = F_WRLCK, .l_start = mark_byte, .l_len = 1};
    return fcntl(fd, F_OFD_GETLK, &lock) == 0 && lock.l_type != F_UNLCK;
}

int block_device_open_patiently(const char *path, unsigned flags,
                                struct block_device_opened *opened)
{
    enum { PAUSE_MS = 50, MOUNTED_TRIES = 100, UNMARKED_TRIES = 3 };
    int result = block_device_open_path(path, flags, opened);
    if (result != -EBUSY)
        return result;
    CLEANUP_CLOSE int fd = open(path, O_RDONLY | O_CLOEXEC);
    // The mark can go a moment before the hold does.
    unsigned tries = block_device_is_marked_mounted(fd) ? MOUNTED_TRIES : UNMARKED_TRIES;
    while (result == -EBUSY && tries-- > 0) {
        poll(NULL, 0, PAUSE_MS);
        result = block_device_open_path(path, flags, opened);
    }
    return result;
}
