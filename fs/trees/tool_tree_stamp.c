// SPDX-License-Identifier: Apache-2.0
#include "fs/trees/tool_tree_stamp.h"

#include <errno.h>
#include <linux/limits.h>
#include <string.h>
#include <sys/xattr.h>

#include "base/cleanup.h"
#include "base/memory.h"
#include "base/siphash.h"
#include "fs/protocol/copying/left_out.h"
#include "fs/trees/tool_path.h"

struct stamping {
    uint64_t key[2]; // the first half is the stamp so far
    bool is_verbatim;
    char *names, *value;
    struct text *why;
};

static void mix(struct stamping *stamping, const void *bytes, size_t length)
{
    stamping->key[0] = siphash24((const uint8_t *)stamping->key, bytes, length);
}

// An attribute that is gone or that the caller may not read counts as empty. The copy reports it.
static bool mix_xattrs(struct stamping *stamping, int file)
{
    struct tool_path_of_fd path = tool_path_of_fd(file);
    ssize_t size = listxattr(path.bytes, stamping->names, XATTR_LIST_MAX);
    if (size < 0)
        return errno == EOPNOTSUPP;
    mix(stamping, stamping->names, (size_t)size);
    for (char *name = stamping->names; name < stamping->names + size; name += strlen(name) + 1) {
        ssize_t length = getxattr(path.bytes, name, stamping->value, XATTR_SIZE_MAX);
        if (length < 0 && errno != ENODATA && errno != EACCES)
            return false;
        mix(stamping, stamping->value, length < 0 ? 0 : (size_t)length);
    }
    return true;
}

static bool mix_file(struct stamping *stamping, const struct tool_directory *parent,
                     const char *name)
{
    struct stat status;
    CLEANUP_CLOSE int file = tool_tree_peek(parent->fd, name, &status);
    if (file < 0 || !mix_xattrs(stamping, file))
        return tool_tree_fail(stamping->why, parent, name, "cannot examine it");
    const uint64_t fields[] = {status.st_ino, status.st_mode, status.st_uid, status.st_gid};
    mix(stamping, fields, sizeof(fields));
    return true;
}

static bool mix_directory(struct stamping *stamping, const struct tool_directory *directory);

static bool mix_entry(void *context, const struct tool_directory *parent, const char *name,
                      unsigned char type)
{
    struct stamping *stamping = context;
    TOOL_DIRECTORY(directory);
    if (!stamping->is_verbatim && left_out_is_reserved(name))
        return true;
    mix(stamping, name, strlen(name));
    if (type != DT_DIR)
        return mix_file(stamping, parent, name);
    return tool_tree_enter(parent, name, &directory, stamping->why) &&
           mix_directory(stamping, &directory);
}

// The time of change also shows a name that has gone and come back.
static bool mix_directory(struct stamping *stamping, const struct tool_directory *directory)
{
    struct stat status;
    if (fstat(directory->fd, &status) != 0)
        return tool_tree_fail(stamping->why, directory, NULL, "cannot examine it");
    const uint64_t fields[] = {status.st_ino, (uint64_t)status.st_ctim.tv_sec,
                               (uint64_t)status.st_ctim.tv_nsec};
    mix(stamping, fields, sizeof(fields));
    return tool_tree_visit(directory, mix_entry, stamping, stamping->why);
}

bool tool_tree_stamp(const struct tool_directory *top, bool is_verbatim, uint64_t *stamp,
                     struct text *why)
{
    CLEANUP_FREE char *names = memory_resize(NULL, XATTR_LIST_MAX, 1);
    CLEANUP_FREE char *value = memory_resize(NULL, XATTR_SIZE_MAX, 1);
    struct stamping stamping = {{0, 0}, is_verbatim, names, value, why};
    bool is_good = mix_directory(&stamping, top);
    *stamp = stamping.key[0];
    return is_good;
}
