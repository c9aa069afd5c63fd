// SPDX-License-Identifier: Apache-2.0
// After an `rm -r`, snapshots of the empty directory would displace the useful ones.
#pragma once

#include <stdbool.h>

// Whether `directory` has no files at any depth, although its snapshot `newest` has some. Folders
// alone do not count. False also if that cannot be told. The descriptor may be O_PATH.
bool tool_is_emptied(int directory, const char *newest);
