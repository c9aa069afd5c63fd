// SPDX-License-Identifier: Apache-2.0
// A number that changes when a tree's names, owners, modes or extended attributes do, but not when
// its files are written (rule 160).
#pragma once

#include <stdint.h>

#include "fs/trees/tool_tree.h"

// Without `is_verbatim`, reserved names are not entered. False with errno and a reason in `why`.
bool tool_tree_stamp(const struct tool_directory *top, bool is_verbatim, uint64_t *stamp,
                     struct text *why);
