// SPDX-License-Identifier: Apache-2.0
// Requests about the extent maps of all regular files in a tree, which may change meanwhile. Other
// file systems that are mounted in it are left out. A file that fails is named in a warning, and
// does not stop the others.
#pragma once

#include <stdint.h>

#include "fs/trees/tool_tree.h"

struct tool_maps {
    const char *only;    // the one entry of the directory to look at; NULL: all
    bool has_snapshots;  // include those, and all else that a clone leaves out
    uint64_t file_count; // that the daemon has answered for
    uint64_t failed_count;
    uint64_t exclusive_bytes;
};

// Does the slow part of each file's first clone (LUNFS_IOC_CLONE_PREPARE). It is no failure if the
// volume or its daemon cannot share maps.
void tool_maps_prepare(const struct tool_directory *directory, struct tool_maps *maps);
// Adds up `exclusive_bytes`.
void tool_maps_measure(const struct tool_directory *directory, struct tool_maps *maps);
