// SPDX-License-Identifier: Apache-2.0
#include "base/host/lock_file.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/cleanup.h"
#include "base/host/path_beneath.h"
#include "base/text.h"

int lock_file_create(int directory, const char *name)
{
    struct stat status;
    TEXT(link, 32);
    CLEANUP_CLOSE int file = openat(directory, ".", O_TMPFILE | O_RDWR | O_CLOEXEC, 0600);
    if (file < 0 || fstat(directory, &status) != 0)
        return -errno;
    // Only root can give it away, but a member can still give it the group.
    if (fchown(file, status.st_uid, status.st_gid) != 0 &&
        (errno != EPERM || fchown(file, (uid_t)-1, status.st_gid) != 0) && errno != EPERM)
        return -errno;
    if (fchmod(file, 0644 | (status.st_mode & 0022)) != 0)
        return -errno;
    text_add(&link, "/proc/self/fd/%d", file);
    int result = linkat(AT_FDCWD, link.bytes, directory, name, AT_SYMLINK_FOLLOW);
    return result == 0 || errno == EEXIST ? 0 : -errno;
}

int lock_file_open(int directory, const char *folder, const char *name, int flags)
{
    TEXT(path, PATH_MAX);
    text_add(&path, "%s/%s", folder, name);
    for (;;) { // a holder may remove the file, and another node the folder
        int file = path_beneath_open(directory, path.bytes, flags, 0);
        if (file != -ENOENT)
            return file;
        CLEANUP_CLOSE int parent = path_beneath_open(directory, folder, O_PATH | O_DIRECTORY, 0);
        int result = parent >= 0 ? lock_file_create(parent, name) : parent;
        if (result == -EOPNOTSUPP) // as on NFS, which has no O_TMPFILE
            return path_beneath_open(directory, path.bytes, flags | O_CREAT, 0644);
        if (result != 0) {
            errno = result == -ESTALE ? ENOENT : -result;
            return -errno;
        }
    }
}
