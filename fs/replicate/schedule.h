// SPDX-License-Identifier: Apache-2.0
// The jobs of this node's volumes: which are due, and how old their copies are.
#pragma once

#include "base/jobs/due_jobs.h"
#include "fs/client/volume_cache.h"
#include "fs/replicate/replicated.h"

struct metrics;

// What users see of a record that has its "directory". For the caller to release.
struct json_object *schedule_describe(struct json_object *record);
// Those of the volume that holds `mount`, or with NULL of all volumes. NULL with a reason in `why`.
struct json_object *schedule_list(const char *mount, struct text *why);
// The transfers that are due.
extern const struct due_jobs replication_jobs;
// {"directories": [description]}
extern const struct volume_cache replication_cache;
