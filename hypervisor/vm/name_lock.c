// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/vm/name_lock.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <unistd.h>

#include "base/host/path_beneath.h"
#include "base/text.h"
#include "hypervisor/errors/codes.h"

enum { TRIES = 50, REST_US = 10000 };

// The last holder may have removed the file between the open and the lock.
static bool has_name(const struct name_lock *lock, int file)
{
    struct stat held, named;
    return fstat(file, &held) == 0 &&
           fstatat(lock->parent, lock->name, &named, AT_SYMLINK_NOFOLLOW) == 0 &&
           held.st_ino == named.st_ino;
}

// A descriptor, or -errno: -EAGAIN if another command is, or has just been, at work.
static int open_locked(const struct name_lock *lock)
{
    struct flock whole = {.l_type = F_WRLCK, .l_whence = SEEK_SET};
    int file = path_beneath_open(lock->parent, lock->name, O_RDWR | O_CREAT, 0600);
    if (file < 0)
        return file == -ENOENT || file == -ESTALE ? -EAGAIN : file;
    int result = fcntl(file, F_OFD_SETLK, &whole) != 0 ? -errno
                 : has_name(lock, file)                ? 0
                                                       : -EAGAIN;
    if (result == 0)
        return file;
    close(file);
    return result;
}

static bool acquire(struct name_lock *lock, const char *directory, const char *ending,
                    struct text *why)
{
    char name[NAME_MAX + 1] = "";
    lock->parent = path_named_parent(directory, name);
    snprintf(lock->name, sizeof(lock->name), ".%.240s.%s", name, ending);
    lock->file = lock->parent >= 0 ? open_locked(lock) : lock->parent;
    // The child of a killed command (signal_cleanup.h) holds the lock a moment longer.
    for (int i = 1; i < TRIES && lock->file == -EAGAIN; i++) {
        usleep(REST_US);
        lock->file = open_locked(lock);
    }
    if (lock->file < 0 && lock->parent >= 0)
        close(lock->parent);
    if (lock->file >= 0)
        return true;
    text_fail(why, lock->file == -EAGAIN ? CODE_BUSY : code_of_errno(lock->file), "%s: %s",
              directory,
              lock->file == -EAGAIN ? "another command is creating or deleting this VM"
                                    : path_beneath_error_text(lock->file));
    return false;
}

bool name_lock_acquire(struct name_lock *lock, const char *directory, struct text *why)
{
    return acquire(lock, directory, "lock", why);
}

bool name_lock_acquire_of_clones(struct name_lock *lock, const char *directory, struct text *why)
{
    return acquire(lock, directory, "cloning", why);
}

void name_lock_release(struct name_lock *lock)
{
    unlinkat(lock->parent, lock->name, 0);
    close(lock->file);
    close(lock->parent);
}
