// SPDX-License-Identifier: Apache-2.0
// Finds the thick disks that share blocks with a snapshot or clone, and so need free space to be
// written. Only directories are opened, and the daemon takes no lock of a file (rule 139).
#pragma once

struct json_object;
struct text;

// Adds the array "unguaranteed_files" to `result`, with "file" and "shared_bytes" for each.
// `socket` is that of the daemon of the mount at `directory`. Returns 0, or an error with a
// sentence in `why` if the list may be incomplete. Needs root.
int tool_thick_add(struct json_object *result, const char *directory, const char *socket,
                   unsigned patience_ms, struct text *why);
// One of those rows as a sentence.
void tool_thick_to_text(struct json_object *row, struct text *line);
