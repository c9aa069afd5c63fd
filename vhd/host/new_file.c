// SPDX-License-Identifier: Apache-2.0
#include "vhd/host/new_file.h"

#include <errno.h>
#include <fcntl.h>
#include <stdbool.h>
#include <stdint.h>
#include <stdio.h>
#include <sys/random.h>
#include <unistd.h>

#include "base/cleanup.h"
#include "base/host/path_beneath.h"
#include "base/text.h"

enum { MODE = 0600, DESCRIPTOR_PATH_BYTES = 32 };

// --- opening -------------------------------------------------------------------------------------

static int open_unnamed(int folder)
{
    if (access("/proc/self/fd", X_OK) != 0) // linkat() needs it to name the file
        return -EOPNOTSUPP;
    int descriptor = openat(folder, ".", O_TMPFILE | O_RDWR | O_CLOEXEC, MODE);
    return descriptor < 0 ? -errno : descriptor;
}

static int open_temporary(struct vhd_new_file *file, int folder)
{
    uint64_t number = 0;
    TEXT(name, sizeof(file->temporary));
    if (getrandom(&number, sizeof(number), 0) < 0)
        return -errno;
    text_add(&name, "lunvhd-%016llx.partial", (unsigned long long)number);
    int descriptor = path_beneath_open(folder, name.bytes, O_RDWR | O_CREAT | O_EXCL, MODE);
    if (descriptor >= 0)
        text_copy(file->temporary, sizeof(file->temporary), name.bytes);
    return descriptor;
}

int vhd_new_file_open(struct vhd_new_file *file, int folder)
{
    *file = (struct vhd_new_file){0};
    int descriptor = open_unnamed(folder);
    return descriptor == -EOPNOTSUPP ? open_temporary(file, folder) : descriptor;
}

void vhd_new_file_abort(struct vhd_new_file *file, int folder)
{
    if (file->temporary[0] != '\0')
        unlinkat(folder, file->temporary, 0);
    file->temporary[0] = '\0';
}

// --- naming --------------------------------------------------------------------------------------

static int link_unnamed(int descriptor, int folder, const char *name)
{
    TEXT(path, DESCRIPTOR_PATH_BYTES);
    text_add(&path, "/proc/self/fd/%d", descriptor);
    return linkat(AT_FDCWD, path.bytes, folder, name, AT_SYMLINK_FOLLOW) == 0 ? 0 : -errno;
}

static bool is_unsupported(int error)
{
    return error == EINVAL || error == ENOSYS || error == EOPNOTSUPP || error == EPERM;
}

// An empty file reserves the name. If a crash leaves it behind, it is no valid disk in any format.
static int rename_over_placeholder(int folder, const char *temporary, const char *name)
{
    int placeholder = path_beneath_open(folder, name, O_WRONLY | O_CREAT | O_EXCL, MODE);
    if (placeholder < 0)
        return placeholder;
    close(placeholder);
    if (renameat(folder, temporary, folder, name) == 0)
        return 0;
    int result = -errno;
    unlinkat(folder, name, 0);
    return result;
}

// NFS has hard links but no RENAME_NOREPLACE; some FUSE file systems have neither.
static int rename_temporary(int folder, const char *temporary, const char *name)
{
    if (renameat2(folder, temporary, folder, name, RENAME_NOREPLACE) == 0)
        return 0;
    if (!is_unsupported(errno))
        return -errno;
    if (linkat(folder, temporary, folder, name, 0) != 0)
        return is_unsupported(errno) ? rename_over_placeholder(folder, temporary, name) : -errno;
    unlinkat(folder, temporary, 0);
    return 0;
}

static int sync_folder(int folder, int descriptor)
{
    CLEANUP_CLOSE int directory = openat(folder, ".", O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (directory < 0) // it may be writable without being readable
        return syncfs(descriptor) == 0 ? 0 : -errno;
    return fsync(directory) == 0 || errno == EINVAL ? 0 : -errno;
}

int vhd_new_file_commit(struct vhd_new_file *file, int descriptor, int folder, const char *name)
{
    if (fsync(descriptor) != 0)
        return -errno;
    int result = file->temporary[0] == '\0' ? link_unnamed(descriptor, folder, name)
                                            : rename_temporary(folder, file->temporary, name);
    if (result < 0)
        return result;
    file->temporary[0] = '\0';
    result = sync_folder(folder, descriptor);
    if (result < 0)
        unlinkat(folder, name, 0);
    return result;
}
