// SPDX-License-Identifier: Apache-2.0
// The path of an inode, for messages.
#pragma once

#include <stdint.h>

#include "base/text.h"

struct check;

// Adds the path by which pass 3 has reached the inode, with control characters escaped. A path that
// does not start at the root directory, or is very deep, starts with "#NUMBER".
void inode_path_to_text(struct check *check, uint64_t number, struct text *text);
