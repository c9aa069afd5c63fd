// SPDX-License-Identifier: Apache-2.0
// The unreadable ranges that a daemon lists in its answers, with the paths of their files.
#pragma once

#include <stddef.h>

struct json_object;
struct text;

// Gives each row of the array "unreadable_data" in `answer` the "file" that a search of `mount`
// finds within `patience_ms`. Removes the rows of deleted files whose inode numbers other files
// have now. The volume is not accessed if there is no row.
void tool_lost_data_name(struct json_object *answer, const char *mount, int patience_ms);
// "FILE: 4096 bytes at offset 20480 are unreadable", or with the inode's number.
void tool_lost_data_to_text(struct json_object *answer, size_t index, struct text *text);
