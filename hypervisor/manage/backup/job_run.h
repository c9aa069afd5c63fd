// SPDX-License-Identifier: Apache-2.0
// Running a backup job. Its VMs are backed up one after another, and one that fails does not stop
// the others. The outcome goes to the job's state, and a failure to the event history.
#pragma once

#include <stdbool.h>
#include <stddef.h>

struct json_object;
struct repository;
struct text;

struct backup_run_options {
    // By the timer: only if the job is due, and only the VMs that lack this interval's backup.
    bool is_scheduled;
    bool wants_full;
    bool is_final; // of pruning: what could still be undone is deleted too
    // NULL, or the only VM to back up, as a user names it. That is no run of the job: it changes
    // neither the job's outcome nor when it is due.
    const char *vm;
    // Gets the directory of each VM that was backed up, and its new entry of the catalog.
    void (*report)(const char *directory, struct json_object *backup);
    // Gets what has gone wrong without failing the run.
    void (*warn)(const char *sentence);
    // Of a run: stores the cluster's settings in the place, after the job's state has been saved.
    bool (*store_settings)(struct repository *repository, struct text *why);
};

// These return false with one sentence in `why`.
bool backup_job_run(const char *name, const struct backup_run_options *options, struct text *why);
// Only deletes what the job's retention does not keep. `*count` gets the number of those backups.
bool backup_job_prune(const char *name, const struct backup_run_options *options, size_t *count,
                      struct text *why);
// Removes the job and its snapshots, unless it runs. Its backups stay.
bool backup_job_remove(const char *name, struct text *why);
