// SPDX-License-Identifier: Apache-2.0
// A differencing VHD or VHDX image works only with the exact parent that it was made from. A revert
// that replaces one of the two and not the other can separate them.
#pragma once

#include "fs/trees/tool_tree.h"

// True if moving the files of `staged` into `directory` breaks no such pair inside `directory`.
bool tool_revert_chains_check(const struct tool_directory *directory,
                              const struct tool_directory *staged, struct text *why);
// Whether the name is that of a VHD or VHDX image.
bool tool_revert_chains_is_image(const char *name);
