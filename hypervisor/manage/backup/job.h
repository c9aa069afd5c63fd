// SPDX-License-Identifier: Apache-2.0
// A backup job, and when it is due. In VOLUME/.lunvm/backup-jobs:
//
//   NAME.json    its settings, which can be changed while it runs
//   NAME.state   how its runs went; written only by the holder of NAME.lock
//   NAME.late    its modification time is the due time that was last reported as overdue
//
// The settings are "id", "added", "changed", "place", the selection of selection.h,
// "interval_seconds", "offset_seconds" (or null), "keep", "full_every", "verify" and "enabled". The
// state has "id", "attempt", "success", "node", "error", "unfinished", "freezing" and "vms", each
// with "identity", "directory", "success" and "error". Times are seconds since 1970.
//
// Each time the VMs are chosen, the settings get a new random "choice", and the "volumes" that are
// mounted then. The state has the "choice" that its "vms" come from.
#pragma once

#include <stdint.h>

#include "hypervisor/store/record.h"

#define BACKUP_JOB_LOCK  "lock"
#define BACKUP_JOB_STATE "state"
#define BACKUP_JOB_LATE  "late"

enum { BACKUP_JOB_RETRY_S = 900, BACKUP_JOB_OVERDUE_S = 900 };

struct backup_job {
    struct record record;
    struct json_object *state;
};

void backup_job_close(struct backup_job *job);
#define BACKUP_JOB(name)                                                                           \
    __attribute__((cleanup(backup_job_close))) struct backup_job name = {                          \
        .record = {.folder.descriptor = -1, .lock = -1}}

// These return false with one sentence in `why`. A job that has never run gets an empty state.
bool backup_job_load(struct backup_job *job, const char *name, struct text *why);
bool backup_job_save_state(const struct backup_job *job, struct text *why);
// Before a new job is saved: all that its runs need to record a failure on a full volume.
bool backup_job_make_files(const struct record *record, struct text *why);

bool backup_job_is_running(const struct backup_job *job);
// The start of the interval that `now` is in.
uint64_t backup_job_period(const struct backup_job *job, uint64_t now);
// From when on it needs a successful run.
uint64_t backup_job_due_time(const struct backup_job *job, uint64_t now);
// When it is tried next, which is later after a failure.
uint64_t backup_job_next_time(const struct backup_job *job, uint64_t now);
// No host has begun it in time, or a run has lasted for longer than the interval.
bool backup_job_is_overdue(const struct backup_job *job, bool is_running, uint64_t now);
