// SPDX-License-Identifier: Apache-2.0
// Who holds which file on this node: its part of the answer to the question "holders".
#pragma once

struct json_object;
struct process_reader;
struct status_source;

// Adds "mount", "exports", "files" (open through the mount), "file_locks" (fcntl and flock),
// "processes" (those that the others name) and "truncated". Never waits for the LUN or a lock.
void status_holders_add(struct status_source *source, struct process_reader *reader,
                        struct json_object *result);
