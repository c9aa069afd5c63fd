// SPDX-License-Identifier: Apache-2.0
// The control commands "freeing" and "thick". They take no lock (rule 139): a block comes from the
// cache if this node has it, and otherwise from its place on the LUN.
#pragma once

#include <stdint.h>

struct json_object;
struct space_freeing;
struct volume;

// Adds the orphan lists of `slots`, a bit each. Waits, and begins no read after 250 ms.
void space_query_count_freeing(struct volume *volume, uint64_t slots, struct space_freeing *sum);
// "freeing_bytes", "freeing_shared_bytes", "freeing_files" and "freeing_is_partial".
void space_query_add_freeing(struct json_object *result, const struct space_freeing *sum);
void space_query_take_freeing(struct json_object *result, struct space_freeing *sum);

// {"inodes"}: the array "shared_bytes", as space_estimate_thick_shared. It ends before the first
// inode that fails, whose error is returned only if that is the first of all.
int space_query_thick(struct volume *volume, struct json_object *arguments,
                      struct json_object *result, const char **why);
