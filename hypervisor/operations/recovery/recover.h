// SPDX-License-Identifier: Apache-2.0
// Ends the jobs whose commands have died (hypervisor/vm/job/vm_job.h), and empties the trash when
// that is due. Does nothing for a user other than root.
#pragma once

#include <stdbool.h>

struct json_object;
struct remarks;
struct text;

// For the service: all of it on one volume. It can hang. False with the first problem in `why`.
bool recover_volume(const char *volume, struct text *why);

// Before a command changes the VM in `directory`, which need not exist. It tries that VM's jobs,
// and those of its volume that only their own command has tried. The command never fails for it,
// and waits for some seconds at most. Returns whether it has removed what a deletion or a
// creation had left there. A declaration may take longer, and is left to target_lock.
bool recover_before_change(const char *directory, const struct remarks *remarks);

// Adds a row to the array `rows` for each job on any volume, and a sentence to the array `problems`
// for what cannot be read.
void recover_describe_jobs(struct json_object *rows, struct json_object *problems);
