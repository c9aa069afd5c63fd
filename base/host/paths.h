// SPDX-License-Identifier: Apache-2.0
// A list of paths that grows, and how one path relates to another. Zeroed the list is empty.
#pragma once

#include <stdbool.h>
#include <stddef.h>

struct paths {
    char **each;
    size_t count;
};

// Keeps a copy.
void paths_add(struct paths *paths, const char *path);
bool paths_have(const struct paths *paths, const char *path);
// Adds the names in the directory `path`, which is relative to `folder`, in alphabetical order and
// without "." and "..". `folder` may be the -errno of a failed open. 0, or -errno, also in errno.
int paths_add_entries(struct paths *names, int folder, const char *path);
// By their bytes, whatever the locale.
void paths_sort(struct paths *paths);
void paths_remove(struct paths *paths, const char *path);
void paths_deinit(struct paths *paths);

#define CLEANUP_PATHS __attribute__((cleanup(paths_deinit)))

// Both go by the spelling, and `directory` has no slash at its end. Only the first is true of the
// directory itself.
bool path_is_within(const char *path, const char *directory);
bool path_is_below(const char *path, const char *directory);
// The longest of the directories that `path` is within, or NULL.
const char *paths_find_holder(const struct paths *directories, const char *path);
// Follows symbolic links. False if either path leads to nothing.
bool path_is_same_file(const char *one, const char *other);
