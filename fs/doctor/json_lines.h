// SPDX-License-Identifier: Apache-2.0
// How a task hands results to its parent: one JSON object a line, so that what was written before
// a timeout is not lost.
#pragma once

struct json_object;

// Writes `object` to standard output and releases it.
void json_lines_print(struct json_object *object);
// The same for an object with one member.
void json_lines_print_member(const char *name, struct json_object *value);
// The next object at *cursor, for the caller to release; NULL at the end. Skips all other lines.
struct json_object *json_lines_next(const char **cursor);
// Adds the members of all objects in `output` to `into`.
void json_lines_merge(const char *output, struct json_object *into);
