// SPDX-License-Identifier: Apache-2.0
#include "fs/trees/tool_tree.h"

#include <errno.h>
#include <fcntl.h>
#include <linux/fs.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <unistd.h>

#include "base/cleanup.h"
#include "base/host/path_beneath.h"
#include "base/text.h"
#include "fs/client/tool.h"
#include "fs/trees/tool_path.h"

enum { OWN_LEVELS = 2 }; // .snapshots/NAME, above the copy of a tree

// --- messages ------------------------------------------------------------------------------------

enum { NAMES_SHOWN_MAX = 12 };

static void add_directory(struct text *text, const struct tool_directory *directory, unsigned shown)
{
    if (directory->parent == NULL) {
        text_add(text, "%s", directory->name);
    } else if (shown < NAMES_SHOWN_MAX) {
        add_directory(text, directory->parent, shown + 1);
        text_add(text, "/%s", directory->name);
    } else {
        while (directory->parent != NULL)
            directory = directory->parent;
        text_add(text, "%s/...", directory->name);
    }
}

void tool_tree_add_path(struct text *text, const struct tool_directory *directory, const char *name)
{
    add_directory(text, directory, 0);
    if (name != NULL)
        text_add(text, "/%s", name);
}

bool tool_tree_refuse(struct text *why, const struct tool_directory *directory, const char *name,
                      const char *format, ...)
{
    va_list arguments;
    int error = errno;
    tool_tree_add_path(why, directory, name);
    text_add(why, ": ");
    va_start(arguments, format);
    text_add_arguments(why, format, arguments);
    va_end(arguments);
    errno = error;
    return false;
}

bool tool_tree_fail(struct text *why, const struct tool_directory *directory, const char *name,
                    const char *what)
{
    return tool_tree_refuse(why, directory, name, "%s: %s", what, path_beneath_error_text(-errno));
}

bool tool_tree_refuse_depth(struct text *why, const struct tool_directory *directory,
                            const char *name)
{
    return tool_tree_refuse(why, directory, name, "the tree is more than %d directories deep",
                            TOOL_TREE_DEPTH_MAX);
}

void tool_tree_warn(const struct tool_directory *directory, const char *name, const char *what)
{
    TEXT(path, TOOL_TREE_WHY_BYTES);
    tool_tree_add_path(&path, directory, name);
    tool_fail(TOOL_EXIT_OK, "warning: %s: %s", path.bytes, what);
}

// --- opening and listing -------------------------------------------------------------------------

void tool_tree_close(struct tool_directory *directory)
{
    if (directory->fd >= 0)
        close(directory->fd);
    directory->fd = -1;
}

bool tool_tree_open(const char *path, bool is_listed, struct tool_directory *directory,
                    struct text *why)
{
    *directory = (struct tool_directory){.name = path, .fd = -1};
    CLEANUP_CLOSE int found = tool_path_open(path, why);
    if (found < 0)
        return false;
    directory->fd = openat(found, ".", (is_listed ? O_RDONLY : O_PATH) | O_DIRECTORY | O_CLOEXEC);
    return (directory->fd >= 0 && fstat(directory->fd, &directory->status) == 0) ||
           tool_tree_fail(why, directory, NULL, "cannot open the directory");
}

bool tool_tree_enter(const struct tool_directory *parent, const char *name,
                     struct tool_directory *child, struct text *why)
{
    *child = (struct tool_directory){parent, name, .fd = -1, .depth = parent->depth + 1};
    errno = E2BIG;
    if (child->depth > TOOL_TREE_DEPTH_MAX + OWN_LEVELS)
        return tool_tree_refuse_depth(why, parent, name);
    child->fd = path_beneath_open(parent->fd, name, O_RDONLY | O_DIRECTORY, 0);
    if (child->fd < 0)
        errno = -child->fd;
    if (child->fd < 0 || fstat(child->fd, &child->status) != 0)
        return tool_tree_fail(why, parent, name, "cannot open the directory");
    errno = EXDEV;
    return child->status.st_dev == parent->status.st_dev ||
           tool_tree_refuse(why, parent, name, "another file system is mounted there");
}

bool tool_tree_refresh(struct tool_directory *directory, struct text *why)
{
    TOOL_DIRECTORY(now);
    if (!tool_tree_open(directory->name, false, &now, why))
        return false;
    if (now.status.st_ino != directory->status.st_ino)
        return tool_tree_refuse(why, directory, NULL,
                                "it was replaced while the command ran; try again");
    directory->status = now.status;
    return true;
}

int tool_tree_peek(int directory, const char *name, struct stat *status)
{
    int entry = openat(directory, name, O_PATH | O_NOFOLLOW | O_CLOEXEC);
    if (entry < 0 || fstat(entry, status) == 0)
        return entry;
    int error = errno;
    close(entry);
    errno = error;
    return -1;
}

static int is_no_dot(const struct dirent *entry)
{
    return strcmp(entry->d_name, ".") != 0 && strcmp(entry->d_name, "..") != 0;
}

bool tool_tree_visit(const struct tool_directory *directory, tool_tree_visitor *visit,
                     void *context, struct text *why)
{
    struct dirent **entries;
    int count = scandirat(directory->fd, ".", &entries, is_no_dot, NULL);
    if (count < 0)
        return tool_tree_fail(why, directory, NULL, "cannot list the directory");
    bool is_good = true;
    for (int i = 0; i < count; i++) {
        is_good = is_good && visit(context, directory, entries[i]->d_name, entries[i]->d_type);
        free(entries[i]);
    }
    free(entries);
    return is_good;
}

int tool_tree_flags(int file)
{
    int flags;
    return ioctl(file, FS_IOC_GETFLAGS, &flags) == 0 ? flags : 0;
}

bool tool_tree_sync(const struct tool_directory *directory, struct text *why)
{
    return fsync(directory->fd) == 0 ||
           tool_tree_fail(why, directory, NULL, "cannot write the changes to the LUN");
}

// --- removing ------------------------------------------------------------------------------------

struct removal {
    bool is_snapshot;
    struct text *why;
};

// A file of a snapshot has one name. One that has more is protected for another reason.
static bool unprotect(int directory, const char *name)
{
    struct stat status;
    CLEANUP_CLOSE int file = path_beneath_open(directory, name, O_RDONLY, 0);
    bool is_done = file >= 0 && fstat(file, &status) == 0 && status.st_nlink == 1 &&
                   ioctl(file, FS_IOC_SETFLAGS, &(int){0}) == 0;
    errno = EPERM;
    return is_done;
}

static bool remove_entry(void *context, const struct tool_directory *parent, const char *name,
                         unsigned char type);

static bool remove_directory(struct removal *removal, const struct tool_directory *parent,
                             const char *name)
{
    TOOL_DIRECTORY(directory);
    if (!tool_tree_enter(parent, name, &directory, removal->why))
        return false;
    if (geteuid() != 0 && (directory.status.st_mode & S_IRWXU) != S_IRWXU)
        fchmod(directory.fd, directory.status.st_mode | S_IRWXU); // else the next step says why
    return tool_tree_visit(&directory, remove_entry, removal, removal->why) &&
           (unlinkat(parent->fd, name, AT_REMOVEDIR) == 0 ||
            tool_tree_fail(removal->why, parent, name, "cannot remove the directory"));
}

static bool remove_entry(void *context, const struct tool_directory *parent, const char *name,
                         unsigned char type)
{
    struct removal *removal = context;
    if (type == DT_DIR)
        return remove_directory(removal, parent, name);
    int result = unlinkat(parent->fd, name, 0);
    if (result != 0 && errno == EPERM && removal->is_snapshot && unprotect(parent->fd, name))
        result = unlinkat(parent->fd, name, 0);
    return result == 0 || errno == ENOENT ||
           tool_tree_fail(removal->why, parent, name, "cannot remove it");
}

bool tool_tree_remove(const struct tool_directory *parent, const char *name, bool is_snapshot,
                      struct text *why)
{
    struct removal removal = {is_snapshot, why};
    struct stat status;
    if (fstatat(parent->fd, name, &status, AT_SYMLINK_NOFOLLOW) != 0)
        return errno == ENOENT || tool_tree_fail(why, parent, name, "cannot remove it");
    return remove_entry(&removal, parent, name, IFTODT(status.st_mode));
}

static bool check_entry_removable(void *why, const struct tool_directory *parent, const char *name,
                                  unsigned char type)
{
    TOOL_DIRECTORY(directory);
    if (type == DT_DIR)
        return tool_tree_enter(parent, name, &directory, why) &&
               tool_tree_check_removable(&directory, why);
    CLEANUP_CLOSE int file = path_beneath_open(parent->fd, name, O_RDONLY, 0);
    return file < 0 || (tool_tree_flags(file) & FS_IMMUTABLE_FL) == 0 ||
           tool_tree_refuse(why, parent, name, "only root can remove an immutable file");
}

bool tool_tree_check_removable(const struct tool_directory *directory, struct text *why)
{
    if (geteuid() == 0)
        return true;
    if (directory->status.st_uid != geteuid() && faccessat(directory->fd, ".", W_OK, 0) != 0)
        return tool_tree_fail(why, directory, NULL, "cannot remove its files");
    return tool_tree_visit(directory, check_entry_removable, why, why);
}
