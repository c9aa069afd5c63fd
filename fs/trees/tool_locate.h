// SPDX-License-Identifier: Apache-2.0
// How a job finds its directory again after a rename or a move (rule 99). The job's record has the
// members "id" and "first" of the directory's persistent ID, and "volume".
#pragma once

#include <limits.h>
#include <stdbool.h>

#include "fs/protocol/persistent_id.h"

struct json_object;
struct text;

// False if the record is of an earlier release, and has no ID yet.
bool tool_locate_read(struct json_object *record, struct persistent_id *id);
void tool_locate_write(struct json_object *record, const struct persistent_id *id);
// Whether the two are one directory. A replica has the ID of its source, but is not that.
bool tool_locate_is_same(const struct persistent_id *one, const struct persistent_id *other);
// Searches the folder of `former`, and then all mounted volumes. Hidden directories are left out.
// False with a sentence in `why`.
bool tool_locate(const struct persistent_id *id, const char *former, char path[PATH_MAX],
                 struct text *why);
// For many searches: one walk of all mounted volumes, for the caller to release, and the path that
// it has found for an ID, or NULL.
struct json_object *tool_locate_all(void);
const char *tool_locate_look_up(struct json_object *all, const struct persistent_id *id);
// As tool_locate, for a listing: only on the volume `mount`, so that it waits for no other; and
// only a VM, because a recovery plan knows other directories by their paths.
bool tool_locate_renamed(struct json_object *record, const char *mount, const char *former,
                         char path[PATH_MAX]);
// Whether a directory outside `folder`, which has no links, has this ID, if only as a replica.
bool tool_locate_is_outside(const char *id, const char *folder);
