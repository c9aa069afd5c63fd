// SPDX-License-Identifier: Apache-2.0
#include "base/host/path_walk.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <linux/magic.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>
#include <strings.h>
#include <sys/stat.h>
#include <sys/vfs.h>
#include <sys/xattr.h>
#include <unistd.h>

#include "base/cleanup.h"
#include "base/memory.h"

enum { LINKS_MAX = 40, DIRECTORY_FLAGS = O_PATH | O_DIRECTORY | O_CLOEXEC };
enum { MORE_NAMES = 1 };

struct walker {
    struct path_walk *walk;
    bool stays_in_mount;
    uint64_t mount;
    unsigned link_count;
    int found;                             // O_PATH: what walk->name refers to, or -1
    char rest[PATH_MAX], target[PATH_MAX]; // what is left of the path; a link's text
    struct path_permissions permissions;
};

static void read_permissions(int descriptor, struct path_permissions *permissions)
{
    char path[32];
    struct stat status = {0}; // after a failure: root's, and closed to all
    fstat(descriptor, &status);
    permissions->uid = status.st_uid;
    permissions->gid = status.st_gid;
    permissions->mode = status.st_mode;
    snprintf(path, sizeof(path), "/proc/self/fd/%d", descriptor); // fgetxattr refuses O_PATH
    permissions->acl_bytes = getxattr(path, PATH_ACL_NAME, permissions->acl, PATH_ACL_BYTES_MAX);
    if (permissions->acl_bytes < 0 && (errno == ENODATA || errno == EOPNOTSUPP))
        permissions->acl_bytes = 0;
}

static uint64_t mount_of(int directory)
{
    struct statx status = {0};
    statx(directory, "", AT_EMPTY_PATH, STATX_MNT_ID, &status);
    return status.stx_mnt_id;
}

static bool is_restricted(const struct path_owners *owners)
{
    return owners->count > 0 && geteuid() == 0;
}

static void replace(int *descriptor, int next)
{
    cleanup_close_descriptor(descriptor);
    *descriptor = next;
}

// Takes the descriptor.
static int change_folder(struct walker *walker, int next)
{
    if (next < 0)
        return -errno;
    replace(&walker->walk->folder, next);
    return !walker->stays_in_mount || mount_of(next) == walker->mount ? MORE_NAMES : -EXDEV;
}

// Puts the link's text in front of the rest of the path.
static int follow(struct walker *walker, int link)
{
    size_t rest = strlen(walker->rest);
    ssize_t length = readlinkat(link, "", walker->target, sizeof(walker->target));
    if (length <= 0)
        return length < 0 ? -errno : -ENOENT;
    if (++walker->link_count > LINKS_MAX)
        return -ELOOP;
    if ((size_t)length + rest >= sizeof(walker->rest))
        return -ENAMETOOLONG;
    memmove(walker->rest + length, walker->rest, rest + 1);
    memcpy(walker->rest, walker->target, (size_t)length);
    return walker->rest[0] == '/' ? change_folder(walker, open("/", DIRECTORY_FLAGS)) : MORE_NAMES;
}

static int take_name(struct walker *walker)
{
    const char *name = walker->rest + strspn(walker->rest, "/");
    size_t length = strcspn(name, "/");
    if (length > NAME_MAX)
        return -ENAMETOOLONG;
    snprintf(walker->walk->name, sizeof(walker->walk->name), "%.*s", length > 0 ? (int)length : 1,
             length > 0 ? name : ".");
    memmove(walker->rest, name + length, strlen(name + length) + 1);
    return 0;
}

// The text of a link such as /proc/PID/root is no path: only the kernel can follow it.
static bool is_in_proc(int descriptor)
{
    struct statfs status;
    return fstatfs(descriptor, &status) == 0 && status.f_type == PROC_SUPER_MAGIC;
}

static int look_up(struct walker *walker, struct stat *status)
{
    const struct path_walk *walk = walker->walk;
    // Only an open with O_DIRECTORY triggers an automount.
    int found = openat(walk->folder, walk->name, DIRECTORY_FLAGS | walk->open_flag);
    if (found < 0 && errno == ENOTDIR)
        found = openat(walk->folder, walk->name, O_PATH | O_CLOEXEC | walk->open_flag);
    int result = found >= 0 && fstat(found, status) == 0 ? 0 : -errno;
    replace(&walker->found, found);
    return result;
}

// Such a link would lead to root's own descriptors and directories.
static int follow_in_proc(struct walker *walker, struct stat *status)
{
    if (is_restricted(&walker->walk->owners))
        return -ENOLINK;
    path_owners_add(&walker->walk->owners, status->st_uid);
    walker->walk->open_flag = 0;
    return look_up(walker, status);
}

// MORE_NAMES, 0 at the last name, or an error.
static int step(struct walker *walker)
{
    struct path_walk *walk = walker->walk;
    struct stat status = {0};
    int result = take_name(walker);
    if (result < 0)
        return result;
    if (is_restricted(&walk->owners)) {
        read_permissions(walk->folder, &walker->permissions);
        path_owners_enter(&walk->owners, &walker->permissions);
    }
    bool is_last = walker->rest[0] == '\0';
    walk->open_flag = O_NOFOLLOW;
    result = look_up(walker, &status);
    if (result == 0 && S_ISLNK(status.st_mode)) {
        if (!is_in_proc(walker->found)) {
            path_owners_add(&walk->owners, status.st_uid);
            return follow(walker, walker->found);
        }
        result = follow_in_proc(walker, &status);
    }
    if (is_last || result < 0)
        return is_last && result == -ENOENT ? 0 : result;
    if (!S_ISDIR(status.st_mode))
        return -ENOTDIR;
    int next = walker->found;
    walker->found = -1;
    return change_folder(walker, next);
}

int path_walk_resolve(struct path_walk *walk, int directory, const char *path, bool stays_in_mount,
                      int *found)
{
    CLEANUP_FREE struct walker *walker = memory_new(sizeof(*walker));
    size_t length = strlen(path);
    walk->folder = -1;
    if (length == 0 || length >= sizeof(walker->rest))
        return length == 0 ? -ENOENT : -ENAMETOOLONG;
    walker->walk = walk;
    walker->found = -1;
    walker->stays_in_mount = stays_in_mount;
    walker->mount = stays_in_mount ? mount_of(directory) : 0;
    memcpy(walker->rest, path, length + 1);
    int result =
        change_folder(walker, openat(directory, path[0] == '/' ? "/" : ".", DIRECTORY_FLAGS));
    while (result == MORE_NAMES)
        result = step(walker);
    if (result < 0)
        replace(&walk->folder, -1);
    if (result == 0 && found != NULL)
        *found = walker->found;
    else
        replace(&walker->found, -1);
    return result;
}

bool path_walk_may_open(const struct path_owners *owners, int descriptor, bool is_writable)
{
    if (!is_restricted(owners))
        return true;
    CLEANUP_FREE struct path_permissions *permissions = memory_new(sizeof(*permissions));
    read_permissions(descriptor, permissions);
    return path_owners_may_open(owners, permissions, is_writable);
}

static bool is_same_file(int one, int other)
{
    struct stat a, b;
    return fstat(one, &a) == 0 && fstat(other, &b) == 0 && a.st_dev == b.st_dev &&
           a.st_ino == b.st_ino;
}

bool path_walk_ends_in(const struct path_walk *walk, int directory, bool is_recursive)
{
    CLEANUP_CLOSE int at = openat(walk->folder, ".", DIRECTORY_FLAGS);
    while (!is_same_file(at, directory)) {
        int below = at;
        at = is_recursive ? openat(below, "..", DIRECTORY_FLAGS) : -1;
        bool is_at_top = at < 0 || is_same_file(at, below);
        if (below >= 0)
            close(below);
        if (is_at_top)
            return false;
    }
    return true;
}

bool path_walk_ignore_case(struct path_walk *walk)
{
    int descriptor = openat(walk->folder, ".", O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    DIR *directory = descriptor < 0 ? NULL : fdopendir(descriptor);
    if (directory == NULL) {
        cleanup_close_descriptor(&descriptor);
        return false;
    }
    const struct dirent *entry = readdir(directory);
    while (entry != NULL && strcasecmp(entry->d_name, walk->name) != 0)
        entry = readdir(directory);
    bool is_found = entry != NULL;
    if (is_found)
        memcpy(walk->name, entry->d_name, strlen(walk->name));
    closedir(directory);
    return is_found;
}
