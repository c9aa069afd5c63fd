// SPDX-License-Identifier: Apache-2.0
// The jobs that one rename completes, so that only their hidden files can outlive them: a new VM,
// and work on a VM's snapshots. What returns false has put one sentence into `why`.
#pragma once

#include "hypervisor/vm/job/vm_job.h"

// machine_directory_make, as a job.
bool remains_make_directory(const char *target,
                            bool (*fill)(void *context, const char *partial, struct text *why),
                            void *context, struct text *why);
bool remains_settle_creation(struct vm_job *job, struct text *why);

// Ends a job of the kind VM_JOB_SNAPSHOT, and returns `is_done`. A job that cannot be ended stays.
bool remains_end_snapshot(struct vm_job *job, bool is_done);
// Removes partial snapshots, and the job's temporary one.
bool remains_settle_snapshot(struct vm_job *job, struct text *why);
