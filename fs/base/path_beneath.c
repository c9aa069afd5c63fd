// SPDX-License-Identifier: Apache-2.0
#include "fs/base/path_beneath.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <linux/fs.h>
#include <linux/magic.h>
#include <linux/openat2.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/statfs.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "fs/base/cleanup.h"

enum { ATTEMPTS_MAX = 16 }; // openat2 gives up on ".." while anything on the host is renamed
enum { LINKS_MAX = 40, DEPTH_MAX = 512, PROC_PATH_BYTES = 32 };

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

// Groups and ACLs are not consulted, so this errs on the side of refusal.
static bool may_access(uid_t user, const struct stat *status, int access)
{
    if (user == 0 || status->st_uid == user)
        return true;
    if ((access & W_OK) != 0 && (status->st_mode & S_ISVTX) != 0)
        return false;
    return (status->st_mode & (mode_t)access) == (mode_t)access;
}

static int access_of(int flags)
{
    return (flags & O_ACCMODE) == O_RDONLY && (flags & O_TRUNC) == 0 ? R_OK : R_OK | W_OK;
}

// Without fs.protected_hardlinks a user can link any file into a directory of their own.
static int check_hard_link(int directory, const struct stat *file, int access)
{
    struct stat parent;
    if (!S_ISREG(file->st_mode) || file->st_nlink < 2 || geteuid() != 0)
        return 0;
    if (fstat(directory, &parent) != 0)
        return -errno;
    return may_access(parent.st_uid, file, access) ? 0 : -EMLINK;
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
    int result = check_hard_link(directory, &status, access_of(flags));
    return result == 0 ? reopen(found, &status, flags) : result;
}

int path_beneath_open(int directory, const char *path, int flags, mode_t mode)
{
    return with_errno(open_beneath(directory, path, flags, mode));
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

struct walk {
    int at;             // O_PATH: what the components so far lead to
    struct stat status; // of `at`
    uid_t user;         // whose symbolic link was followed; 0: only root's
    unsigned link_count;
    int access;
    char rest[PATH_MAX]; // the components that are left
};

// Takes the descriptor, or returns the error that is passed in its place.
static int move_to(struct walk *walk, int next)
{
    if (next < 0)
        return next;
    if (walk->at >= 0)
        close(walk->at);
    walk->at = next;
    return or_errno(fstat(next, &walk->status));
}

static int move_to_start(struct walk *walk, const char *start)
{
    return move_to(walk, or_errno(open(start, O_PATH | O_DIRECTORY | O_CLOEXEC)));
}

static int follow(struct walk *walk, const char *name, int link, uid_t owner)
{
    char target[PATH_MAX];
    struct statfs volume;
    if (++walk->link_count > LINKS_MAX)
        return -ELOOP;
    // The text of a link such as /proc/self/fd/0 need not be a path.
    if (fstatfs(link, &volume) == 0 && volume.f_type == PROC_SUPER_MAGIC)
        return walk->user != 0
                   ? -ENOLINK
                   : move_to(walk, or_errno(openat(walk->at, name, O_PATH | O_CLOEXEC)));
    if (owner != 0 && geteuid() == 0) {
        if (walk->user != 0 && walk->user != owner)
            return -ENOLINK;
        walk->user = owner;
    }
    ssize_t length = readlinkat(link, "", target, sizeof(target));
    if (length <= 0)
        return length < 0 ? -errno : -ENOENT;
    size_t rest_bytes = strlen(walk->rest) + 1;
    if ((size_t)length + rest_bytes > sizeof(walk->rest))
        return -ENAMETOOLONG;
    memmove(walk->rest + length, walk->rest, rest_bytes);
    memcpy(walk->rest, target, (size_t)length);
    return target[0] == '/' ? move_to_start(walk, "/") : 0;
}

static int step(struct walk *walk, const char *name)
{
    enum { FLAGS = O_PATH | O_NOFOLLOW | O_CLOEXEC };
    struct stat found;
    if (!may_access(walk->user, &walk->status, X_OK))
        return -ENOLINK;
    int next = openat(walk->at, name, FLAGS | O_DIRECTORY); // only this triggers an automount
    if (next < 0 && errno == ENOTDIR)
        next = openat(walk->at, name, FLAGS);
    if (next < 0)
        return -errno;
    int result = or_errno(fstat(next, &found));
    if (result == 0)
        result = check_hard_link(walk->at, &found, walk->access);
    if (result == 0 && !S_ISLNK(found.st_mode))
        return move_to(walk, next);
    if (result == 0)
        result = follow(walk, name, next, found.st_uid);
    close(next);
    return result;
}

static int walk_components(struct walk *walk)
{
    char name[NAME_MAX + 1];
    int result = move_to_start(walk, walk->rest[0] == '/' ? "/" : ".");
    while (result == 0) {
        const char *first = walk->rest + strspn(walk->rest, "/");
        size_t length = strcspn(first, "/");
        if (length == 0)
            return may_access(walk->user, &walk->status, walk->access) ? 0 : -ENOLINK;
        if (length > NAME_MAX)
            return -ENAMETOOLONG;
        memcpy(name, first, length);
        name[length] = '\0';
        memmove(walk->rest, first + length, strlen(first + length) + 1);
        result = step(walk, name);
    }
    return result;
}

int path_named_find(const char *path, int access)
{
    struct walk walk = {.at = -1, .access = access};
    if (*path == '\0' || strlen(path) >= sizeof(walk.rest))
        return with_errno(*path == '\0' ? -ENOENT : -ENAMETOOLONG);
    memcpy(walk.rest, path, strlen(path) + 1);
    int result = walk_components(&walk);
    if (result != 0 && walk.at >= 0)
        close(walk.at);
    return with_errno(result == 0 ? walk.at : result);
}

int path_named_resolve(const char *path, int access, char resolved[PATH_MAX])
{
    char link[PROC_PATH_BYTES];
    CLEANUP_CLOSE int found = path_named_find(path, access);
    if (found < 0)
        return found;
    snprintf(link, sizeof(link), "/proc/self/fd/%d", found);
    ssize_t length = readlink(link, resolved, PATH_MAX);
    if (length < 0 || length == PATH_MAX)
        return with_errno(length < 0 ? -errno : -ENAMETOOLONG);
    resolved[length] = '\0';
    return with_errno(resolved[0] == '/' ? 0 : -ENOENT);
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
        return "the path leaves its directory";
    case ELOOP:
        return "the path contains a symbolic link";
    case ENXIO:
        return "not a regular file";
    case EMLINK:
        return "it is a hard link to a file that the directory's owner may not access";
    case ENOLINK:
        return "a user's symbolic link leads to something that this user may not access";
    default:
        return strerror(-error);
    }
}
