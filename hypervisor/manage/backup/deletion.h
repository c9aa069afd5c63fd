// SPDX-License-Identifier: Apache-2.0
// Backups that a user deletes stay in their place for some days, and can be brought back:
//
//   wanted ──mark──► "deleted" in the catalog ──7 days, or at once──► discarded ──► removed
//      ▲                    │                                            │
//      └────────────────────┴──────────────────undo──────────────────────┘
//
// A marked backup can be restored, but counts for no retention and gets no increment. What returns
// false has put one sentence into `why`. The caller has the series' lock.
#pragma once

#include "hypervisor/manage/backup/job.h"
#include "hypervisor/manage/backup/series.h"

enum { DELETION_GRACE_DAYS = 7, DELETION_GRACE_S = DELETION_GRACE_DAYS * 86400 };

// Of an entry of a catalog, also one that series_reveal has added.
bool deletion_is_marked(struct json_object *backup);
// From when on it is removed; 0 unless it is marked.
uint64_t deletion_due_time(struct json_object *backup);

// Both take `count` backups from `first` on, on which no other may depend. Those that the storage
// refuses to remove stay as they were.
bool deletion_mark(struct series *series, size_t first, size_t count, struct text *why);
bool deletion_remove(struct series *series, size_t first, size_t count, struct text *why);
// Brings back the chain of `backup`, or with NULL the whole series. `*count` gets the number.
bool deletion_undo(struct series *series, const char *backup, size_t *count, struct text *why);

// Discards the marked backups of all series whose time has come, or without `clocks` all of them,
// and adds their number to `*count`. It takes the locks itself, and leaves out a series in use.
bool deletion_complete(struct repository *repository, const struct clock_facts *clocks,
                       size_t *count, struct text *why);

// --- by a lower retention, which needs no series' lock -------------------------------------------

// The job's settings have been changed in memory, and had the policy `before`. Returns whether it
// may now delete backups that it would have kept.
bool deletion_note_retention(struct backup_job *job, const struct retention_policy *before);
// After those settings have been stored: raises the alert, and puts its sentence into `said`.
void deletion_announce_retention(const struct backup_job *job, struct text *said);
// `saved` is the record of a job that is about to replace the present one. Returns what is to be
// stored in its place, which is the caller's, or NULL for `saved` itself. `job` gets those
// settings, and `*is_lower` the result of deletion_note_retention.
struct json_object *deletion_guard_restore(struct backup_job *job, const char *name,
                                           struct json_object *saved, bool *is_lower);
// After retention_apply: takes back the expiry of what a former retention still keeps, and returns
// the number of backups that are expired then.
size_t deletion_spare(const struct job_settings *settings, struct retention_backup *backups,
                      size_t count, const struct clock_facts *clocks);
// Removes the former retentions whose time has passed, or if it `ends` all. The caller must not
// have the job's lock.
bool deletion_advance_retention(const char *job_name, bool ends, struct text *why);
