// SPDX-License-Identifier: Apache-2.0
#include "base/host/path_beneath.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <linux/fs.h>
#include <linux/openat2.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "base/cleanup.h"
#include "base/host/path_walk.h"

enum { ATTEMPTS_MAX = 16 }; // openat2 gives up on ".." while anything on the host is renamed
enum { DEPTH_MAX = 512, PROC_PATH_BYTES = 32 };

static int with_errno(int result)
{
    if (result < 0)
        errno = -result;
    return result;
}

static int or_errno(int result)
{
    return result >= 0 ? result : -errno;
}

// --- permissions ---------------------------------------------------------------------------------

bool path_is_root_only(const struct stat *status)
{
    return status->st_uid == 0 && (status->st_mode & (S_IWGRP | S_IWOTH)) == 0;
}

static int access_of(int flags)
{
    return (flags & O_ACCMODE) == O_RDONLY && (flags & O_TRUNC) == 0 ? R_OK : R_OK | W_OK;
}

// Without fs.protected_hardlinks a user can link any file into a directory of their own.
static int check_hard_link(int directory, int file, const struct stat *status, int access)
{
    struct stat parent;
    struct path_owners owners = {0};
    if (!S_ISREG(status->st_mode) || status->st_nlink < 2)
        return 0;
    if (fstat(directory, &parent) != 0)
        return -errno;
    path_owners_add(&owners, parent.st_uid);
    return path_walk_may_open(&owners, file, (access & W_OK) != 0) ? 0 : -EMLINK;
}

// --- beneath a directory -------------------------------------------------------------------------

static int resolve(int directory, const char *path, int flags, mode_t mode, uint64_t limits)
{
    struct open_how how = {
        .flags = (uint64_t)(flags | O_CLOEXEC),
        .mode = (flags & O_CREAT) != 0 ? mode : 0,
        .resolve = RESOLVE_BENEATH | RESOLVE_NO_SYMLINKS | limits,
    };
    for (int attempt = 1;; attempt++) {
        int descriptor = (int)syscall(SYS_openat2, directory, path, &how, sizeof(how));
        if (descriptor >= 0 || errno != EAGAIN || attempt == ATTEMPTS_MAX)
            return or_errno(descriptor);
    }
}

// Opening a device or a FIFO has effects of its own, so the type is checked first.
static int reopen(int found, const struct stat *status, int flags)
{
    char path[PROC_PATH_BYTES];
    if ((flags & O_DIRECTORY) == 0 && !S_ISREG(status->st_mode))
        return -ENXIO;
    snprintf(path, sizeof(path), "/proc/self/fd/%d", found);
    return or_errno(open(path, (flags & ~(O_CREAT | O_NOFOLLOW)) | O_CLOEXEC));
}

static int open_beneath(int directory, const char *path, int flags, mode_t mode)
{
    struct stat status;
    if ((flags & O_DIRECTORY) != 0)
        return resolve(directory, path, flags, 0, 0);
    if ((flags & O_CREAT) != 0) {
        int created = resolve(directory, path, flags | O_EXCL, mode, 0);
        if (created != -EEXIST || (flags & O_EXCL) != 0)
            return created;
    }
    CLEANUP_CLOSE int found = resolve(directory, path, O_PATH, 0, 0);
    if (found < 0)
        return found;
    if (fstat(found, &status) != 0)
        return -errno;
    int result = check_hard_link(directory, found, &status, access_of(flags));
    return result == 0 ? reopen(found, &status, flags) : result;
}

// A file is stale if another node has replaced it between the lookup and the reopening.
int path_beneath_open(int directory, const char *path, int flags, mode_t mode)
{
    enum { TRIES_MAX = 100 };
    int result = -ESTALE;
    for (int i = 0; i < TRIES_MAX && result == -ESTALE; i++)
        result = open_beneath(directory, path, flags, mode);
    return with_errno(result);
}

// --- removing a tree -----------------------------------------------------------------------------

struct removal {
    const char *unlocks;
    bool is_unlocked;
    unsigned depth;
};

static int remove_entry(int directory, const char *name, struct removal removal);

static int remove_entries(int directory, const char *name, struct removal removal)
{
    if (++removal.depth > DEPTH_MAX)
        return -ENAMETOOLONG;
    int below = resolve(directory, name, O_RDONLY | O_DIRECTORY, 0, RESOLVE_NO_XDEV);
    if (below < 0)
        return below == -EXDEV ? -EBUSY : below;
    DIR *entries = fdopendir(below);
    if (entries == NULL) {
        close(below);
        return -ENOMEM;
    }
    removal.is_unlocked |= removal.unlocks != NULL && strcmp(name, removal.unlocks) == 0;
    int result = 0;
    for (const struct dirent *entry; result == 0 && (entry = readdir(entries)) != NULL;) {
        if (strcmp(entry->d_name, ".") != 0 && strcmp(entry->d_name, "..") != 0)
            result = remove_entry(below, entry->d_name, removal);
    }
    closedir(entries);
    return result;
}

static bool clear_flags(int directory, const char *name)
{
    CLEANUP_CLOSE int file = open_beneath(directory, name, O_RDONLY, 0);
    return file >= 0 && ioctl(file, FS_IOC_SETFLAGS, &(long){0}) == 0;
}

static int remove_entry(int directory, const char *name, struct removal removal)
{
    int result = or_errno(unlinkat(directory, name, 0));
    if (result == -EPERM && removal.is_unlocked && clear_flags(directory, name))
        result = or_errno(unlinkat(directory, name, 0));
    if (result == -EISDIR && (result = remove_entries(directory, name, removal)) == 0)
        result = or_errno(unlinkat(directory, name, AT_REMOVEDIR));
    return result == -ENOENT ? 0 : result;
}

int path_beneath_remove_tree(int directory, const char *name, const char *unlocks)
{
    if (strchr(name, '/') != NULL || strcmp(name, ".") == 0 || strcmp(name, "..") == 0)
        return with_errno(-EINVAL);
    return with_errno(remove_entry(directory, name, (struct removal){.unlocks = unlocks}));
}

// --- named paths ---------------------------------------------------------------------------------

static int check_found(const struct path_walk *walk, int found, int access)
{
    struct stat status;
    if (found < 0)
        return -ENOENT;
    if (fstat(found, &status) != 0)
        return -errno;
    if (!path_walk_may_open(&walk->owners, found, (access & W_OK) != 0))
        return -ENOLINK;
    return check_hard_link(walk->folder, found, &status, access);
}

int path_named_find(const char *path, int access)
{
    struct path_walk walk = {.folder = -1};
    int found = -1;
    int result = path_walk_resolve(&walk, AT_FDCWD, path, false, &found);
    if (path_owners_are_locked_out(&walk.owners))
        result = -ENOLINK; // also for the user's own file, and whether or not the name exists
    if (result == 0)
        result = check_found(&walk, found, access);
    cleanup_close_descriptor(&walk.folder);
    if (result != 0)
        cleanup_close_descriptor(&found);
    return with_errno(result == 0 ? found : result);
}

int path_of_found(int found, char resolved[PATH_MAX])
{
    char link[PROC_PATH_BYTES];
    snprintf(link, sizeof(link), "/proc/self/fd/%d", found);
    ssize_t length = readlink(link, resolved, PATH_MAX);
    if (length < 0 || length == PATH_MAX)
        return with_errno(length < 0 ? -errno : -ENAMETOOLONG);
    resolved[length] = '\0';
    return with_errno(resolved[0] == '/' ? 0 : -ENOENT);
}

int path_named_resolve(const char *path, int access, char resolved[PATH_MAX])
{
    CLEANUP_CLOSE int found = path_named_find(path, access);
    return found < 0 ? found : path_of_found(found, resolved);
}

int path_named_parent(const char *path, char name[NAME_MAX + 1])
{
    char parent[PATH_MAX];
    size_t end = strlen(path);
    while (end > 0 && path[end - 1] == '/')
        end--;
    size_t first = end;
    while (first > 0 && path[first - 1] != '/')
        first--;
    if (end == 0 || end - first > NAME_MAX || first >= sizeof(parent))
        return with_errno(end == 0 ? -EINVAL : -ENAMETOOLONG);
    memcpy(name, path + first, end - first);
    name[end - first] = '\0';
    memcpy(parent, path, first);
    parent[first] = '\0';
    return path_named_find(first > 0 ? parent : ".", W_OK);
}

int path_named_open(const char *path, int flags, mode_t mode)
{
    char name[NAME_MAX + 1];
    struct stat status;
    if ((flags & (O_CREAT | O_NOFOLLOW)) != 0) {
        CLEANUP_CLOSE int parent = path_named_parent(path, name);
        return parent >= 0 ? path_beneath_open(parent, name, flags, mode) : parent;
    }
    CLEANUP_CLOSE int found = path_named_find(path, access_of(flags));
    if (found < 0)
        return found;
    return with_errno(fstat(found, &status) == 0 ? reopen(found, &status, flags) : -errno);
}

int path_named_unlink(const char *path)
{
    char name[NAME_MAX + 1];
    CLEANUP_CLOSE int parent = path_named_parent(path, name);
    return parent >= 0 ? or_errno(unlinkat(parent, name, 0)) : parent;
}

int path_named_mkdir(const char *path, mode_t mode)
{
    char name[NAME_MAX + 1];
    CLEANUP_CLOSE int parent = path_named_parent(path, name);
    return parent >= 0 ? or_errno(mkdirat(parent, name, mode)) : parent;
}

// --- errors --------------------------------------------------------------------------------------

const char *path_beneath_error_text(int error)
{
    switch (-error) {
    case EXDEV:
        return "the path leads outside its directory";
    case ELOOP:
        return "the path contains a symbolic link";
    case ENXIO:
        return "not a regular file";
    case EMLINK:
        return "it is a hard link to a file that the directory's owner may not access";
    case ENOLINK:
        return "a user's symbolic link points to a file that this user may not access";
    default:
        return strerror(-error);
    }
}

int path_named_open_folder(const char *top, const char *below, bool creates)
{
    char parts[PATH_MAX];
    (void)snprintf(parts, sizeof(parts), "%s", below);
    int folder = path_named_find(top, creates ? R_OK | W_OK : R_OK);
    for (char *rest = parts; folder >= 0 && rest != NULL;) {
        CLEANUP_CLOSE int parent = folder;
        const char *name = strsep(&rest, "/");
        if (creates && mkdirat(parent, name, 0755) != 0 && errno != EEXIST)
            return -1;
        folder = path_beneath_open(parent, name, O_RDONLY | O_DIRECTORY, 0);
    }
    return folder;
}
