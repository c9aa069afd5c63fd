// SPDX-License-Identifier: Apache-2.0
// Replaces a JSON record atomically on a lunfs volume that has no space for a draft
// (base/host/draft.h), so that a command which frees space does not fail over its own records. The
// first of these that works is used, each with the record written without white space:
//
//   the record is stored in its inode   it is overwritten, which is one transaction
//   the new one fits into an inode      a new file, from the volume's reserve for metadata
//   .NAME.spare is preallocated         it is written, and renamed
//
// A clone or snapshot does not share preallocated blocks, so it leaves the spare usable. The
// record keeps its owner and mode.
#pragma once

#include <stdbool.h>

struct json_object;

// Whether `error`, of either sign, says that the volume or a quota has no space.
bool full_volume_is_cause(int error);
// Gives a record that is too large for an inode its spare, if there is space.
void full_volume_prepare(int folder, const char *name);
// Follows each attempt to replace the file with a draft of `record`, whose `result` was 0 or
// -errno. Without space it replaces the file, if there is one; then it prepares for the next time.
// Returns the final result, which is also left in errno.
int full_volume_settle(int folder, const char *name, struct json_object *record, int result);
// For a record that is removed.
void full_volume_remove_spare(int folder, const char *name);
