// SPDX-License-Identifier: Apache-2.0
// The text that `lunfs export list` prints.
#pragma once

struct json_object;
struct tool_target;

// `result` is the daemon's answer to export-list. Takes a few seconds at most if the mount hangs.
void tool_export_list_print(const struct tool_target *target, struct json_object *result);
