// SPDX-License-Identifier: Apache-2.0
// The disks of a volume that are owned without an export (rule 80). Nothing lists them, so this
// looks at every file, as `ls -lR` does.
#pragma once

#include <stdint.h>

struct json_object;
struct text;

// {"disks": [{"file", "node_id", "node", "state"}], "complete"}, which the caller releases. The
// state is "ended" if the next user gets the disk, and "away" if its node has not mounted the
// volume. The search stops after `limit_ms`, but hangs with the mount: call it in a task.
struct json_object *tool_export_owners_find(const char *mount, const char *socket,
                                            int64_t limit_ms);
// A phrase about one of its disks.
void tool_export_owners_describe(struct json_object *disk, struct text *text);
