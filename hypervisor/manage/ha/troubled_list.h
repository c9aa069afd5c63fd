// SPDX-License-Identifier: Apache-2.0
// Lists VMs while a volume waits for a failed host or for the LUN. Looking at a VM can then hang
// until the recovery, so each is looked at in a process of its own, with a time limit.
#pragma once

struct json_object;
struct text;

// Returns `list(folder)`, however long that takes. But if it is slow while a volume is in such a
// state, returns NULL, and `reason` says what the volume waits for.
struct json_object *troubled_list_try(struct json_object *(*list)(const void *folder),
                                      const void *folder, struct text *reason);
// An array with `describe(directory)` for each VM of `folder`, or of all volumes if that is NULL.
// A VM that does not answer gets `unknown(directory, reason)`, and so does a directory that may be
// one. NULL if not even the names answer.
struct json_object *troubled_list(const char *folder, const char *reason,
                                  struct json_object *(*describe)(const void *directory),
                                  struct json_object *(*unknown)(const char *directory,
                                                                 const char *reason));
