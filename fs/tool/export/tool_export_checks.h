// SPDX-License-Identifier: Apache-2.0
// What `lunfs export create` checks itself, because the daemon cannot access its own mount.
#pragma once

#include <stdbool.h>

// False, with a message, if the absolute `path` of this option leads through the volume at `mount`.
// The daemon would wait for its own answer when it opens the path.
bool tool_export_check_outside(const char *option, const char *path, const char *mount);

// False, with a message, if QEMU or one of its tools has the file open for writing on any node.
// An export would make their writes fail.
bool tool_export_check_unused(const char *file);

// Warns if the name is that of an image format which an export serves as a raw disk.
void tool_export_warn_of_format(const char *file);
