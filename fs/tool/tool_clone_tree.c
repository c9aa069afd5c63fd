// SPDX-License-Identifier: Apache-2.0
#include "fs/tool/tool_clone_tree.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <ftw.h>
#include <linux/fs.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <unistd.h>

#include "fs/base/descriptors.h"
#include "fs/base/memory.h"
#include "fs/base/text.h"
#include "fs/control/clone_request.h"

// A file that is to be a clone; both are open until all are.
struct part {
    int from, to;
    struct stat source;
};

struct tree_clone {
    unsigned flags;
    struct part *parts;
    size_t count, capacity;
    struct text *why;
};

bool tool_clone_fail(struct text *why, const char *path, const char *what)
{
    bool is_elsewhere = errno == ENOTTY || errno == EXDEV;
    text_add(why, "%s: %s: %s", path, what,
             is_elsewhere ? "both must be on one lunfs mount; copy it instead" : strerror(errno));
    return false;
}

// --- names and attributes -----------------------------------------------------------------------

static const char *last_name(const char *path)
{
    const char *slash = strrchr(path, '/');
    return slash != NULL ? slash + 1 : path;
}

void tool_clone_parent_of(const char *path, struct text *parent)
{
    size_t length = (size_t)(last_name(path) - path);
    if (length == 0)
        text_add(parent, ".");
    else
        text_add(parent, "%.*s", (int)(length > 1 ? length - 1 : 1), path); // "/" stays
}

// A change of the owner may cut the mode, so that comes last.
int tool_clone_take_attributes(int file, const struct stat *source)
{
    if (fchown(file, source->st_uid, source->st_gid) != 0 && errno != EPERM)
        return -1;
    return fchmod(file, source->st_mode & 07777);
}

// --- what has no name yet -----------------------------------------------------------------------

static void partial_name(const char *target, struct text *path)
{
    TEXT(parent, 4096);
    tool_clone_parent_of(target, &parent);
    text_add(path, "%s/.%s.partial", parent.bytes, last_name(target));
}

bool tool_clone_is_partial(const char *name)
{
    size_t length = strlen(name);
    return name[0] == '.' && length > 9 && strcmp(name + length - 8, ".partial") == 0;
}

// --- one entry after the other ------------------------------------------------------------------

static bool add_file(struct tree_clone *clone, int from_directory, int to_directory,
                     const char *name, const struct stat *source)
{
    if (clone->count == clone->capacity) {
        clone->capacity = clone->capacity == 0 ? 16 : clone->capacity * 2;
        clone->parts = memory_resize(clone->parts, clone->capacity, sizeof(*clone->parts));
    }
    struct part part = {.source = *source};
    part.from = openat(from_directory, name, O_RDONLY | O_NOFOLLOW | O_CLOEXEC);
    if (part.from < 0)
        return tool_clone_fail(clone->why, name, "cannot be opened");
    part.to = openat(to_directory, name, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
    if (part.to < 0) {
        close(part.from);
        return tool_clone_fail(clone->why, name, "cannot be made");
    }
    clone->parts[clone->count++] = part;
    return true;
}

static bool add_link(struct tree_clone *clone, int from, int to, const char *name,
                     const struct stat *source)
{
    char target[4096];
    ssize_t length = readlinkat(from, name, target, sizeof(target) - 1);
    if (length < 0)
        return tool_clone_fail(clone->why, name, "cannot be read");
    target[length] = '\0';
    if (symlinkat(target, to, name) != 0)
        return tool_clone_fail(clone->why, name, "cannot be made");
    if (fchownat(to, name, source->st_uid, source->st_gid, AT_SYMLINK_NOFOLLOW) != 0 &&
        errno != EPERM)
        return tool_clone_fail(clone->why, name, "cannot be given its owner");
    return true;
}

static bool add_directory(struct tree_clone *clone, int from, int to);

static bool add_subdirectory(struct tree_clone *clone, int from_parent, int to_parent,
                             const char *name, const struct stat *source)
{
    int from = openat(from_parent, name, O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC);
    if (from < 0)
        return tool_clone_fail(clone->why, name, "cannot be opened");
    int to = mkdirat(to_parent, name, 0700) == 0
                 ? openat(to_parent, name, O_RDONLY | O_DIRECTORY | O_CLOEXEC)
                 : -1;
    bool is_made = to >= 0 || tool_clone_fail(clone->why, name, "cannot be made");
    is_made = is_made && add_directory(clone, from, to);
    if (is_made && tool_clone_take_attributes(to, source) != 0)
        is_made = tool_clone_fail(clone->why, name, "cannot be given owner and mode");
    if (to >= 0)
        close(to);
    close(from);
    return is_made;
}

static bool add_entry(struct tree_clone *clone, int from, int to, const char *name)
{
    struct stat source;
    if (strcmp(name, ".") == 0 || strcmp(name, "..") == 0 || strcmp(name, CLONE_SNAPSHOTS) == 0 ||
        tool_clone_is_partial(name))
        return true;
    if (fstatat(from, name, &source, AT_SYMLINK_NOFOLLOW) != 0)
        return errno == ENOENT || tool_clone_fail(clone->why, name, "cannot be looked at");
    if (S_ISREG(source.st_mode))
        return add_file(clone, from, to, name, &source);
    if (S_ISDIR(source.st_mode))
        return add_subdirectory(clone, from, to, name, &source);
    if (S_ISLNK(source.st_mode))
        return add_link(clone, from, to, name, &source);
    return mknodat(to, name, source.st_mode, source.st_rdev) == 0 ||
           tool_clone_fail(clone->why, name, "cannot be made");
}

static bool add_directory(struct tree_clone *clone, int from, int to)
{
    int listed = dup(from);
    DIR *directory = listed >= 0 ? fdopendir(listed) : NULL;
    struct dirent *entry = NULL;
    bool is_good =
        directory != NULL || tool_clone_fail(clone->why, "a directory", "cannot be listed");
    while (directory != NULL && is_good && (errno = 0, entry = readdir(directory)) != NULL)
        is_good = add_entry(clone, from, to, entry->d_name);
    if (is_good && errno != 0)
        is_good = tool_clone_fail(clone->why, "a directory", "cannot be listed");
    if (directory != NULL)
        closedir(directory);
    return is_good;
}

// --- the moment ---------------------------------------------------------------------------------

// The first source's token is the group's name.
static bool name_parts(const struct tree_clone *clone, uint64_t *group)
{
    for (size_t i = 0; i < clone->count; i++) {
        struct lunfs_clone_part part;
        if (ioctl(clone->parts[i].from, LUNFS_IOC_CLONE_SOURCE, &part.source) != 0)
            return tool_clone_fail(clone->why, "a file", "cannot be cloned");
        if (i == 0)
            *group = part.source;
        part.group = *group;
        if (ioctl(clone->parts[i].to, LUNFS_IOC_CLONE_PART, &part) != 0)
            return tool_clone_fail(clone->why, "a file", "cannot be made a clone");
    }
    return true;
}

// Nobody writes to what is immutable, not even root; who may not make it so takes the permissions.
static bool protect(const struct tree_clone *clone, const struct part *part)
{
    int flags = FS_IMMUTABLE_FL;
    if ((clone->flags & CLONE_READ_ONLY) == 0 || ioctl(part->to, FS_IOC_SETFLAGS, &flags) == 0)
        return true;
    return fchmod(part->to, part->source.st_mode & 07555) == 0;
}

static bool clone_parts(const struct tree_clone *clone)
{
    uint64_t group = 0;
    if (clone->count == 0)
        return true;
    if (!name_parts(clone, &group))
        return false;
    if (ioctl(clone->parts[0].to, LUNFS_IOC_CLONE_GROUP, &group) != 0)
        return tool_clone_fail(clone->why, "the files", "cannot be made clones");
    for (size_t i = 0; i < clone->count; i++) {
        const struct part *part = &clone->parts[i];
        if (tool_clone_take_attributes(part->to, &part->source) != 0 || !protect(clone, part))
            return tool_clone_fail(clone->why, "a clone", "cannot be given owner and mode");
    }
    return true;
}

static void close_parts(struct tree_clone *clone)
{
    for (size_t i = 0; i < clone->count; i++) {
        close(clone->parts[i].from);
        close(clone->parts[i].to);
    }
    free(clone->parts);
}

// --- all of it ----------------------------------------------------------------------------------

static int remove_entry(const char *path, const struct stat *found, int type, struct FTW *walk)
{
    (void)walk;
    if (S_ISREG(found->st_mode)) {
        int flags = 0, file = open(path, O_RDONLY | O_NOFOLLOW | O_CLOEXEC);
        if (file >= 0) {
            ioctl(file, FS_IOC_SETFLAGS, &flags); // if it fails, what follows says so
            close(file);
        }
    }
    return type == FTW_DP ? rmdir(path) : unlink(path);
}

bool tool_clone_remove(const char *directory, struct text *why)
{
    if (nftw(directory, remove_entry, 64, FTW_DEPTH | FTW_PHYS) == 0 || errno == ENOENT)
        return true;
    return tool_clone_fail(why, directory, "cannot be removed");
}

static bool fill(struct tree_clone *clone, const char *source, const char *only,
                 const char *partial)
{
    struct stat found;
    int from = open(source, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (from < 0 || fstat(from, &found) != 0)
        return tool_clone_fail(clone->why, source, "cannot be opened");
    int to = mkdir(partial, 0700) == 0 ? open(partial, O_RDONLY | O_DIRECTORY | O_CLOEXEC) : -1;
    bool is_good = to >= 0 || tool_clone_fail(clone->why, partial, "cannot be made");
    if (is_good)
        is_good = only != NULL ? add_entry(clone, from, to, only) : add_directory(clone, from, to);
    is_good = is_good && clone_parts(clone);
    if (is_good && tool_clone_take_attributes(to, &found) != 0)
        is_good = tool_clone_fail(clone->why, partial, "cannot be given owner and mode");
    if (is_good && fsync(to) != 0)
        is_good = tool_clone_fail(clone->why, partial, "cannot be written");
    if (to >= 0)
        close(to);
    close(from);
    return is_good;
}

static bool sync_parent(const char *path, struct text *why)
{
    TEXT(parent, 4096);
    tool_clone_parent_of(path, &parent);
    int directory = open(parent.bytes, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    bool is_good = directory >= 0 && fsync(directory) == 0;
    if (directory >= 0)
        close(directory);
    return is_good || tool_clone_fail(why, parent.bytes, "cannot be written");
}

bool tool_clone_tree(const char *source, const char *only, const char *target, unsigned flags,
                     struct text *why)
{
    struct tree_clone clone = {.flags = flags, .why = why};
    struct stat found;
    TEXT(partial, 4600);
    TEXT(ignored, 4600);
    partial_name(target, &partial);
    if (lstat(target, &found) == 0) {
        errno = EEXIST;
        return tool_clone_fail(why, target, "cannot be made");
    }
    if (!tool_clone_remove(partial.bytes, why))
        return false;
    descriptors_reserve(1); // for the limit: it takes two a file
    bool is_good = fill(&clone, source, only, partial.bytes);
    close_parts(&clone);
    if (is_good && renameat2(AT_FDCWD, partial.bytes, AT_FDCWD, target, RENAME_NOREPLACE) != 0)
        is_good = tool_clone_fail(why, target, "cannot be given its name");
    if (!is_good)
        tool_clone_remove(partial.bytes, &ignored);
    return is_good && sync_parent(target, why);
}
