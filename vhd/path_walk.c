// SPDX-License-Identifier: Apache-2.0
#include "vhd/path_walk.h"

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

#include "fs/base/cleanup.h"
#include "fs/base/memory.h"

enum { LINKS_MAX = 40, DIRECTORY_FLAGS = O_PATH | O_DIRECTORY | O_CLOEXEC };

struct walker {
    struct vhd_walk *walk;
    bool stays_in_mount;
    uint64_t mount;
    unsigned link_count;
    char rest[PATH_MAX], target[PATH_MAX]; // what is left of the path; a link's text
    struct vhd_permissions permissions;
};

static void read_permissions(int descriptor, struct vhd_permissions *permissions)
{
    char path[32];
    struct stat status = {0}; // after a failure: root's, and closed to all
    fstat(descriptor, &status);
    permissions->uid = status.st_uid;
    permissions->gid = status.st_gid;
    permissions->mode = status.st_mode;
    snprintf(path, sizeof(path), "/proc/self/fd/%d", descriptor); // fgetxattr refuses O_PATH
    permissions->acl_bytes = getxattr(path, VHD_ACL_NAME, permissions->acl, VHD_ACL_BYTES_MAX);
    if (permissions->acl_bytes < 0 && (errno == ENODATA || errno == EOPNOTSUPP))
        permissions->acl_bytes = 0;
}

static uint64_t mount_of(int directory)
{
    struct statx status = {0};
    statx(directory, "", AT_EMPTY_PATH, STATX_MNT_ID, &status);
    return status.stx_mnt_id;
}

static int change_folder(struct walker *walker, int directory, const char *name)
{
    int next = openat(directory, name, DIRECTORY_FLAGS | walker->walk->open_flag);
    if (next < 0)
        return -errno;
    if (walker->walk->folder >= 0)
        close(walker->walk->folder);
    walker->walk->folder = next;
    return !walker->stays_in_mount || mount_of(next) == walker->mount ? 0 : -EXDEV;
}

// Puts the link's text in front of the rest of the path.
static int follow(struct walker *walker, int link)
{
    size_t rest = strlen(walker->rest);
    ssize_t length = readlinkat(link, "", walker->target, sizeof(walker->target));
    if (length < 0)
        return -errno;
    if (++walker->link_count > LINKS_MAX)
        return -ELOOP;
    if ((size_t)length + rest >= sizeof(walker->rest))
        return -ENAMETOOLONG;
    memmove(walker->rest + length, walker->rest, rest + 1);
    memcpy(walker->rest, walker->target, (size_t)length);
    return walker->rest[0] == '/' ? change_folder(walker, AT_FDCWD, "/") : 0;
}

static int take_name(struct walker *walker)
{
    const char *name = walker->rest + strspn(walker->rest, "/");
    size_t length = strcspn(name, "/");
    if (length == 0 || length > NAME_MAX)
        return length == 0 ? -EISDIR : -ENAMETOOLONG;
    memcpy(walker->walk->name, name, length);
    walker->walk->name[length] = '\0';
    memmove(walker->rest, name + length, strlen(name + length) + 1);
    return 0;
}

// The text of a link such as /proc/PID/root is no path: only the kernel can follow it.
static bool is_in_proc(int descriptor)
{
    struct statfs status;
    return fstatfs(descriptor, &status) == 0 && status.f_type == PROC_SUPER_MAGIC;
}

// Returns 1 at the last name.
static int step(struct walker *walker)
{
    struct vhd_walk *walk = walker->walk;
    struct stat status;
    int result = take_name(walker);
    walk->open_flag = O_NOFOLLOW;
    if (result < 0)
        return result;
    if (walk->owners.count > 0) {
        read_permissions(walk->folder, &walker->permissions);
        vhd_owners_enter(&walk->owners, &walker->permissions);
    }
    bool is_last = walker->rest[0] == '\0';
    CLEANUP_CLOSE int found = openat(walk->folder, walk->name, O_PATH | O_NOFOLLOW | O_CLOEXEC);
    if (found < 0 || fstat(found, &status) != 0)
        return is_last && errno == ENOENT ? 1 : -errno;
    if (S_ISLNK(status.st_mode)) {
        vhd_owners_add(&walk->owners, status.st_uid);
        if (!is_in_proc(found))
            return follow(walker, found);
        walk->open_flag = 0;
    }
    return is_last ? 1 : change_folder(walker, walk->folder, walk->name);
}

int vhd_walk_path(struct vhd_walk *walk, int directory, const char *path, bool stays_in_mount)
{
    CLEANUP_FREE struct walker *walker = memory_new(sizeof(*walker));
    size_t length = strlen(path);
    walk->folder = -1;
    walk->open_flag = O_NOFOLLOW;
    if (length == 0 || length >= sizeof(walker->rest))
        return length == 0 ? -ENOENT : -ENAMETOOLONG;
    walker->walk = walk;
    walker->stays_in_mount = stays_in_mount;
    walker->mount = stays_in_mount ? mount_of(directory) : 0;
    memcpy(walker->rest, path, length + 1);
    int result = change_folder(walker, directory, path[0] == '/' ? "/" : ".");
    while (result == 0)
        result = step(walker);
    if (result < 0 && walk->folder >= 0) {
        close(walk->folder);
        walk->folder = -1;
    }
    return result < 0 ? result : 0;
}

bool vhd_walk_may_open(const struct vhd_walk *walk, int descriptor, bool is_writable)
{
    if (walk->owners.count == 0 || geteuid() != 0)
        return true;
    CLEANUP_FREE struct vhd_permissions *permissions = memory_new(sizeof(*permissions));
    read_permissions(descriptor, permissions);
    return vhd_owners_may_open(&walk->owners, permissions, is_writable);
}

static bool is_same_file(int one, int other)
{
    struct stat a, b;
    return fstat(one, &a) == 0 && fstat(other, &b) == 0 && a.st_dev == b.st_dev &&
           a.st_ino == b.st_ino;
}

bool vhd_walk_ends_in(const struct vhd_walk *walk, int directory, bool is_recursive)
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

bool vhd_walk_ignore_case(struct vhd_walk *walk)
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
