// SPDX-License-Identifier: Apache-2.0
// The present names of exported files. The daemon knows a file by its inode and by the name that it
// had when the export was created; any node may have renamed it, or a directory above it, since.
#pragma once

struct json_object;

// `rows` is the array "exports" of an export-list answer. Replaces each "file" that is outdated, or
// adds "name_is_outdated" if the new name is not found. Takes at most 2 s, also if the mount does
// not answer; rows that were not examined by then stay as they are.
void tool_export_names_update(struct json_object *rows);
