// SPDX-License-Identifier: Apache-2.0
// The daemon's answer to "stat" for a file of any size, put together from its parts
// (fs/control/status_stat.h).
#pragma once

#include <stdint.h>

struct json_object;
struct tool_target;

#define TOOL_EXTENTS_NO_ROWS ((uint64_t)INT64_MAX)

// With rows from the byte `from` on. NULL: the error was printed.
struct json_object *tool_extents_ask(const struct tool_target *target, uint64_t inode,
                                     uint64_t from);
