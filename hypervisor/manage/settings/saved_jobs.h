// SPDX-License-Identifier: Apache-2.0
// Snapshot schedules and replication jobs, as the members "schedules" and "replication" of `saved`.
#pragma once

#include "hypervisor/manage/settings/saved_entry.h"

// False with a sentence in `why`.
bool saved_jobs_collect(struct json_object *saved, struct text *why);
bool saved_replication_collect(struct json_object *saved, struct text *why);
// Leaves only those of the VM with this ID.
void saved_jobs_select(struct json_object *saved, const char *id);
// False with a phrase in `problem`.
bool saved_jobs_check(struct json_object *saved, struct text *problem);
// A directory that has a role in replication keeps it and its target. A job that is added is a new
// source to its target, which therefore keeps a replica that it has.
void saved_jobs_restore(struct json_object *saved, struct restoring *restoring);
