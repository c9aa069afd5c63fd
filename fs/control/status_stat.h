// SPDX-License-Identifier: Apache-2.0
// The control command "stat": an inode's attributes and extents.
#pragma once

struct json_object;
struct volume;

// {"inode", "from"}: "extents" has up to CONTROL_EXTENTS_MAX rows from that byte on, and
// "extent_count" and "extent_bytes" are of the whole file.
//
// {"no_extents": true} leaves the map unread.
//
// A large map takes longer than a request may. With {"part": OFFSET}, the answer covers the extents
// that begin at that byte or later, as many as there is time for. If it has "next_part", the client
// asks again with that, and adds the answers up (fs/client/tool_extents.h).
int status_stat(struct volume *volume, struct json_object *arguments, struct json_object *result,
                const char **why);
