// SPDX-License-Identifier: Apache-2.0
// Paths from the command line, which may lead through directories of other users.
#pragma once

#include <limits.h>

struct text;

// Returns an O_PATH descriptor, or -1 with errno and the reason in `why`. Root follows only
// symbolic links that belong to root: with any other, a user would choose what root works on.
int tool_path_open(const char *path, struct text *why);

struct tool_path_parts {
    char parent[PATH_MAX];
    char name[PATH_MAX]; // empty for "/"
};

// Splits at the last slash, ignoring slashes at the end. -1 with errno if `path` is too long.
int tool_path_split(const char *path, struct tool_path_parts *parts);

struct tool_path_of_fd {
    char bytes[32];
};

// A path for exactly the file that is open. Calls that refuse an O_PATH descriptor accept it.
struct tool_path_of_fd tool_path_of_fd(int fd);
