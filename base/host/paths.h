// SPDX-License-Identifier: Apache-2.0
// A list of paths that grows. Zeroed it is empty.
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
void paths_deinit(struct paths *paths);

#define CLEANUP_PATHS __attribute__((cleanup(paths_deinit)))
