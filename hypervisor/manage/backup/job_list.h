// SPDX-License-Identifier: Apache-2.0
// The backup jobs and their VMs, as `lunvm backup-job list --json` prints them.
#pragma once

#include <stdint.h>

struct json_object;
struct text;

// All jobs, or with the name of a `vm` only what concerns that one. The caller's; NULL with a
// sentence in `why`.
struct json_object *backup_jobs_describe(const char *vm, struct text *why);
// A time in seconds since 1970; 0 is never, and becomes null.
void job_list_add_time(struct json_object *row, const char *name, uint64_t time);
