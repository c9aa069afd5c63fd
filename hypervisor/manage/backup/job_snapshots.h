// SPDX-License-Identifier: Apache-2.0
// The snapshots that a job takes of a VM. What returns false has put one sentence into `why`.
#pragma once

#include "hypervisor/manage/backup/selection.h"

enum { JOB_SNAPSHOT_BYTES = 128 };

// The name also stands for the excluded disks and the compression. So a backup with other ones
// finds no base.
void job_snapshot_name(const struct job_settings *settings, const struct candidate *vm,
                       const char *backup, struct text *name);
// As a backup names it. Adds nothing if there is no such snapshot.
void job_snapshot_identify(const struct candidate *vm, const char *name, struct text *identity);
bool job_snapshot_take(struct backup_job *job, const struct candidate *vm, const char *name,
                       bool *is_crash_consistent, struct text *why);
// Deletes all except `kept`, unless that is NULL. It goes on after a failure, and reports the
// first.
bool job_snapshots_drop(const struct job_settings *settings, const struct candidate *vm,
                        const char *kept, struct text *why);
