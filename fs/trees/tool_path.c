// SPDX-License-Identifier: Apache-2.0
#include "fs/trees/tool_path.h"

#include <errno.h>
#include <fcntl.h>
#include <stdbool.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "base/cleanup.h"
#include "base/host/path_walk.h"
#include "base/text.h"

int tool_path_open(const char *path, struct text *why)
{
    struct path_walk walk = {.folder = -1};
    int found = -1;
    int result = path_walk_resolve(&walk, AT_FDCWD, path, false, &found);
    bool met_foreign_link = geteuid() == 0 && walk.owners.count > 0;
    cleanup_close_descriptor(&walk.folder);
    if (found >= 0 && !met_foreign_link)
        return found;
    cleanup_close_descriptor(&found);
    int error = met_foreign_link ? EACCES : result < 0 ? -result : ENOENT;
    text_add(why, "%s: %s", path,
             met_foreign_link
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
