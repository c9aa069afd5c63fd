// SPDX-License-Identifier: Apache-2.0
// Finds the file of the base that a renamed or cloned file has come from, by the extents that they
// share. Such an extent is at the same offset in both.
#pragma once

#include "base/host/paths.h"
#include "fs/replicate/replicated.h"

struct changes;

// Zeroed, with the first two members set.
struct origins {
    const struct replicated *replicated;
    const struct tool_directory *base;
    // Private, and read at the first question.
    bool is_read;
    struct paths files;
    struct origin_extent *extents; // by place
    size_t count;
    uint64_t longest;
};

// `changes` lead to a file from its namesake in the base, or from nothing. Returns the path below
// the base of a file that shares clearly more with it; NULL if there is none, or after a failure.
const char *origins_find(struct origins *origins, const struct changes *changes);
void origins_deinit(struct origins *origins);
