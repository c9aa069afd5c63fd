// SPDX-License-Identifier: Apache-2.0
// Which backup jobs are to run now, and on which host.
#pragma once

#include "hypervisor/manage/backup/job.h"

// Whether a VM of the last run may still be the job's, and this host cannot see it.
bool backup_job_cannot_reach(const struct backup_job *job, const struct job_vm *earlier);
// Whether it has been due for so long.
bool backup_job_is_due(const struct backup_job *job, uint64_t since_s);
// A host that lacks the place or a volume leaves the job to the others for a while. If none of them
// takes it, this one records why it cannot run.
bool backup_job_is_for_this_host(const struct backup_job *job);
// Adds the jobs that are due, and records an event for each that has become overdue.
bool backup_jobs_list_due(struct paths *names, struct text *why);
