// SPDX-License-Identifier: Apache-2.0
// The snapshots that lunvm has in a repository. Each has the tag "lunvm", and describes itself with
// tags NAME=VALUE, which are the members of a flat JSON object. Others' snapshots are never
// touched. What returns false or NULL has put one sentence into `why`.
#pragma once

#include "hypervisor/storage/restic/bands.h"
#include "hypervisor/storage/restic/restic.h"

// An array of those objects, which is the caller's. Their values are texts. They also have
// "restic_id", and "bytes", the new data before compression, if restic tells that.
struct json_object *restic_snapshots_list(const struct restic *restic, struct text *why);
// Adds these two members to `about`. `parent` is the "restic_id" of the bands' base, or NULL.
// After a failure the repository may have an incomplete snapshot.
bool restic_snapshots_add(const struct restic *restic, const struct bands *bands,
                          const char *parent, struct json_object *about, struct text *why);

// Both fail while another restic writes to the repository. Only the second frees space.
bool restic_snapshots_forget(const struct restic *restic, const struct paths *restic_ids,
                             struct text *why);
bool restic_snapshots_prune(const struct restic *restic, struct text *why);
// Removes the locks that restic knows to be stale: at once if their process was on this host, and
// otherwise after 30 minutes.
void restic_snapshots_unlock(const struct restic *restic);
