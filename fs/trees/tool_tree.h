// SPDX-License-Identifier: Apache-2.0
// Walks over directory trees that other users may change meanwhile. Each step is relative to an
// open directory, follows no symbolic link and stays on the mount. Functions that return false have
// put the reason into `why`.
#pragma once

#include <dirent.h>
#include <stdbool.h>
#include <sys/stat.h>

struct text;

enum { TOOL_TREE_DEPTH_MAX = 4096, TOOL_TREE_WHY_BYTES = 8192 };

// An open directory, and how it was reached, for messages.
struct tool_directory {
    const struct tool_directory *parent; // NULL: `name` is a path as the caller gave it
    const char *name;
    int fd;
    unsigned depth; // below the directory that was opened by its path
    struct stat status;
};

// Declares a directory that is closed at the end of its scope.
#define TOOL_DIRECTORY(variable)                                                                   \
    __attribute__((cleanup(tool_tree_close))) struct tool_directory variable = {.fd = -1}

void tool_tree_close(struct tool_directory *directory);
// Opens a directory that was named on the command line (tool_path_open). `path` must outlive it.
// Without `is_listed` it need not be readable, and can only be used to reach its entries.
bool tool_tree_open(const char *path, bool is_listed, struct tool_directory *directory,
                    struct text *why);
// Opens a subdirectory; `parent` and `name` must outlive it. Sets errno if it fails.
bool tool_tree_enter(const struct tool_directory *parent, const char *name,
                     struct tool_directory *child, struct text *why);
// Reads `status` of a directory from tool_tree_open again, after a wait for a lock. False also if
// its path leads elsewhere by now.
bool tool_tree_refresh(struct tool_directory *directory, struct text *why);
// Any entry, as an O_PATH descriptor of the entry itself, which has no effect on a device or a
// FIFO. -1 with errno.
int tool_tree_peek(int directory, const char *name, struct stat *status);

// Calls `visit` for the entries that the directory has now, except "." and "..", until it returns
// false. `type` is a DT_* value.
typedef bool tool_tree_visitor(void *context, const struct tool_directory *directory,
                               const char *name, unsigned char type);
bool tool_tree_visit(const struct tool_directory *directory, tool_tree_visitor *visit,
                     void *context, struct text *why);

// Removes an entry with all that it holds; true also if there is none. With `is_snapshot`, files
// are removed although they are immutable.
bool tool_tree_remove(const struct tool_directory *parent, const char *name, bool is_snapshot,
                      struct text *why);
// Whether the caller has the rights to remove all that the directory holds.
bool tool_tree_check_removable(const struct tool_directory *directory, struct text *why);
// The FS_*_FL flags of an open file or directory; 0 if they cannot be read.
int tool_tree_flags(int file);
// Makes all changes of this node durable.
bool tool_tree_sync(const struct tool_directory *directory, struct text *why);

// Adds the path of an entry, or with `name` NULL of the directory. A very long one is abbreviated.
void tool_tree_add_path(struct text *text, const struct tool_directory *directory,
                        const char *name);
// "PATH: what: the text of errno". Returns false and preserves errno.
bool tool_tree_fail(struct text *why, const struct tool_directory *directory, const char *name,
                    const char *what);
// "PATH: the formatted text". Returns false.
bool tool_tree_refuse(struct text *why, const struct tool_directory *directory, const char *name,
                      const char *format, ...) __attribute__((format(printf, 4, 5)));
// The same, for a subdirectory beyond TOOL_TREE_DEPTH_MAX.
bool tool_tree_refuse_depth(struct text *why, const struct tool_directory *directory,
                            const char *name);
// Prints "PATH: what" as a warning.
void tool_tree_warn(const struct tool_directory *directory, const char *name, const char *what);
