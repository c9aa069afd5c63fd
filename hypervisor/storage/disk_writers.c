// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/storage/disk_writers.h"

#include <errno.h>
#include <fcntl.h>
#include <stddef.h>
#include <unistd.h>

#include "base/cleanup.h"
#include "base/host/path_beneath.h"
#include "base/text.h"
#include "hypervisor/errors/codes.h"
#include "vhd/host/file_locks.h"

// 1, 0 or -errno.
static int is_written(const char *path)
{
    struct flock lock = {.l_type = F_WRLCK,
                         .l_whence = SEEK_SET,
                         .l_start = VHD_LOCK_DOES + VHD_LOCK_WRITE,
                         .l_len = 1};
    CLEANUP_CLOSE int file = path_named_open(path, O_RDONLY | O_NONBLOCK, 0);
    if (file < 0)
        return file == -ENOENT || file == -ENXIO || file == -ENOLINK || file == -EMLINK ? 0 : file;
    return fcntl(file, F_OFD_GETLK, &lock) == 0 ? lock.l_type != F_UNLCK : -errno;
}

bool disk_check_unwritten(const char *path, struct text *why)
{
    int result = is_written(path);
    if (result > 0)
        text_fail(
            why, CODE_FILE_IN_USE,
            "%s: another program, such as QEMU, has this disk open for writing, or it is exported",
            path);
    else if (result < 0)
        text_fail(why, code_of_errno(result), "%s: cannot tell whether it is in use: %s", path,
                  path_beneath_error_text(result));
    return result == 0;
}

// The byte behind QEMU's, which no export locks.
enum { ATTACHES = VHD_LOCK_END, DELETES_BYTES = ATTACHES + 1 - VHD_LOCK_DOES, REST_US = 10000 };

static int open_locked(const char *path, int flags, struct flock lock)
{
    int file = path_named_open(path, flags | O_NONBLOCK, 0);
    if (file < 0 || fcntl(file, F_OFD_SETLK, &lock) == 0)
        return file;
    int error = errno;
    close(file);
    return -error;
}

int disk_lock_to_delete(const char *path)
{
    return open_locked(
        path, O_RDWR,
        (struct flock){.l_type = F_WRLCK, .l_start = VHD_LOCK_DOES, .l_len = DELETES_BYTES});
}

// Another lock on that byte, as on a whole file, may last for good.
static bool may_be_deleted(const char *path, struct flock lock)
{
    CLEANUP_CLOSE int file = path_named_open(path, O_RDONLY | O_NONBLOCK, 0);
    return file >= 0 && fcntl(file, F_OFD_GETLK, &lock) == 0 &&
           (lock.l_type == F_UNLCK ||
            (lock.l_start == VHD_LOCK_DOES && lock.l_len == DELETES_BYTES));
}

int disk_lock_to_attach(const char *path)
{
    const struct flock lock = {.l_type = F_RDLCK, .l_start = ATTACHES, .l_len = 1};
    int file;
    while ((file = open_locked(path, O_RDONLY, lock)) == -EAGAIN && may_be_deleted(path, lock))
        usleep(REST_US);
    return file;
}
