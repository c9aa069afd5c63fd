// SPDX-License-Identifier: Apache-2.0
// The snapshots that lunvm has in a repository. Each has the tag "lunvm", and describes itself with
// tags NAME=VALUE, which are the members of a flat JSON object. Others' snapshots are never
// touched. Each has a host name of its own, because `restic forget` applies its policy to the
// snapshots of each host and path. What returns false or NULL has put one sentence into `why`.
#pragma once

#include <time.h>

#include "hypervisor/storage/restic/bands.h"
#include "hypervisor/storage/restic/restic.h"

// An array of those objects, which is the caller's. Their values are texts. They also have
// "restic_id", and "bytes", the new data before compression, if restic tells that. One of
// release 0.4.0 has "restic_grouped", because it shares its host name. The list lacks no snapshot
// because of an outage.
struct json_object *restic_snapshots_list(const struct restic *restic, struct text *why);
// Adds these two members to `about`. `parent` is the "restic_id" of the bands' base, or NULL.
// After a failure the repository may have an incomplete snapshot. The code is CODE_BUSY for a
// lock, and CODE_VOLUME_FULL if the storage has refused the data.
bool restic_snapshots_add(const struct restic *restic, const struct bands *bands,
                          const char *parent, struct json_object *about, struct text *why);
// Adds a second snapshot with the data and tags of a grouped one, and reads no band for that. A
// damaged one may be left without.
bool restic_snapshots_ungroup(const struct restic *restic, struct json_object *grouped,
                              const struct tm *utc, struct text *why);

// Both fail while another restic has a lock, and no other process of the `owner` may have one. Only
// the second frees space.
bool restic_snapshots_forget(const struct restic *restic, const struct paths *restic_ids,
                             struct text *why);
bool restic_snapshots_prune(const struct restic *restic, struct text *why);
