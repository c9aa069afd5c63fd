// SPDX-License-Identifier: Apache-2.0
#include "fs/base/path_beneath.h"

#include <errno.h>
#include <fcntl.h>
#include <linux/openat2.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "fs/base/cleanup.h"

enum { ATTEMPTS_MAX = 16 }; // openat2 gives up on ".." while anything on the host is renamed

static int resolve(int directory, const char *path, int flags, mode_t mode)
{
    struct open_how how = {
        .flags = (uint64_t)(flags | O_CLOEXEC),
        .mode = (flags & O_CREAT) != 0 ? mode : 0,
        .resolve = RESOLVE_BENEATH | RESOLVE_NO_SYMLINKS,
    };
    for (int attempt = 1;; attempt++) {
        int descriptor = (int)syscall(SYS_openat2, directory, path, &how, sizeof(how));
        if (descriptor >= 0 || errno != EAGAIN || attempt == ATTEMPTS_MAX)
            return descriptor >= 0 ? descriptor : -errno;
    }
}

// Opening a device or a FIFO has effects of its own, so the type is checked first.
static int reopen_regular(int found, int flags)
{
    char path[32];
    struct stat status;
    if (fstat(found, &status) != 0)
        return -errno;
    if (!S_ISREG(status.st_mode))
        return -ENXIO;
    snprintf(path, sizeof(path), "/proc/self/fd/%d", found);
    int descriptor = open(path, (flags & ~(O_CREAT | O_NOFOLLOW)) | O_CLOEXEC);
    return descriptor >= 0 ? descriptor : -errno;
}

int path_beneath_open(int directory, const char *path, int flags, mode_t mode)
{
    if ((flags & O_DIRECTORY) != 0)
        return resolve(directory, path, flags, 0);
    if ((flags & O_CREAT) != 0) {
        int created = resolve(directory, path, flags | O_EXCL, mode);
        if (created != -EEXIST || (flags & O_EXCL) != 0)
            return created;
    }
    CLEANUP_CLOSE int found = resolve(directory, path, O_PATH, 0);
    return found >= 0 ? reopen_regular(found, flags) : found;
}

const char *path_beneath_error_text(int error)
{
    switch (-error) {
    case EXDEV:
        return "the path leaves its directory";
    case ELOOP:
        return "the path contains a symbolic link";
    case ENXIO:
        return "not a regular file";
    default:
        return strerror(-error);
    }
}
