// SPDX-License-Identifier: Apache-2.0
#include "fs/tool/tool_path.h"

#include <errno.h>
#include <fcntl.h>
#include <linux/magic.h>
#include <stdbool.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/statfs.h>
#include <unistd.h>

#include "fs/base/cleanup.h"
#include "fs/base/text.h"

enum { LINKS_MAX = 40 }; // as in the kernel

struct resolution {
    unsigned link_count;
    bool met_foreign_link;
};

static int resolve(struct resolution *resolution, int start, const char *path);

// Links in /proc lead to open files, and their text need not be a path. Returns a descriptor or
// -errno, as the next two do.
static int follow(struct resolution *resolution, int directory, const char *name, int link)
{
    struct statfs system;
    char target[PATH_MAX];
    if (fstatfs(link, &system) == 0 && system.f_type == PROC_SUPER_MAGIC) {
        int found = openat(directory, name, O_PATH | O_CLOEXEC);
        return found >= 0 ? found : -errno;
    }
    if (++resolution->link_count > LINKS_MAX)
        return -ELOOP;
    ssize_t length = readlinkat(link, "", target, sizeof(target) - 1);
    if (length < 0)
        return -errno;
    target[length] = '\0';
    return resolve(resolution, directory, target);
}

static int step(struct resolution *resolution, int directory, const char *name)
{
    struct stat status;
    CLEANUP_CLOSE int entry = openat(directory, name, O_PATH | O_NOFOLLOW | O_CLOEXEC);
    if (entry < 0 || fstat(entry, &status) != 0)
        return -errno;
    if (!S_ISLNK(status.st_mode)) {
        int found = entry;
        entry = -1;
        return found;
    }
    resolution->met_foreign_link = status.st_uid != 0;
    return status.st_uid == 0 ? follow(resolution, directory, name, entry) : -EACCES;
}

static int resolve(struct resolution *resolution, int start, const char *path)
{
    char names[PATH_MAX], *rest = NULL;
    if (path[0] == '\0' || strlen(path) >= sizeof(names))
        return path[0] == '\0' ? -ENOENT : -ENAMETOOLONG;
    text_copy(names, sizeof(names), path);
    int at = openat(start, path[0] == '/' ? "/" : ".", O_PATH | O_CLOEXEC);
    if (at < 0)
        return -errno;
    for (const char *name = strtok_r(names, "/", &rest); name != NULL && at >= 0;
         name = strtok_r(NULL, "/", &rest)) {
        int next = step(resolution, at, name);
        close(at);
        at = next;
    }
    return at;
}

int tool_path_open(const char *path, struct text *why)
{
    struct resolution resolution = {0, false};
    int found =
        geteuid() == 0 ? resolve(&resolution, AT_FDCWD, path) : open(path, O_PATH | O_CLOEXEC);
    if (found >= 0)
        return found;
    int error = geteuid() == 0 ? -found : errno;
    text_add(why, "%s: %s", path,
             resolution.met_foreign_link
                 ? "root does not follow a symbolic link of another user; give the real path"
                 : strerror(error));
    errno = error;
    return -1;
}

int tool_path_split(const char *path, struct tool_path_parts *parts)
{
    size_t end = strlen(path);
    errno = ENAMETOOLONG;
    if (end >= PATH_MAX)
        return -1;
    while (end > 1 && path[end - 1] == '/')
        end--;
    size_t name = end;
    while (name > 0 && path[name - 1] != '/')
        name--;
    snprintf(parts->name, sizeof(parts->name), "%.*s", (int)(end - name), path + name);
    if (name == 0)
        text_copy(parts->parent, sizeof(parts->parent), ".");
    else
        snprintf(parts->parent, sizeof(parts->parent), "%.*s", name > 1 ? (int)name - 1 : 1, path);
    return 0;
}

struct tool_path_of_fd tool_path_of_fd(int fd)
{
    struct tool_path_of_fd path;
    snprintf(path.bytes, sizeof(path.bytes), "/proc/self/fd/%d", fd);
    return path;
}
