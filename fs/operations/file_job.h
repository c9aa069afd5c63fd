// SPDX-License-Identifier: Apache-2.0
// What takes long and is done to one file in the background, as administrators ask: one such job at
// a time. All on the core.
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "fs/operations/defragment.h"

struct file_jobs;
struct volume;

enum file_job_kind {
    FILE_JOB_DEFRAGMENT, // joins the pieces of the file (operation_defragment)
    FILE_JOB_ZERO,       // zeroes come to stand where nothing was written (operation_zero)
};

struct file_job_status {
    bool is_running;
    enum file_job_kind kind;
    uint64_t inode, offset; // how far it is
    int result;             // of the last one: 0, -ECANCELED or an error; if none runs
    struct defragment_report report;
};

// Of a defragmentation.
struct file_job_options {
    uint64_t bytes_per_s; // 0: no limit
    bool moves_shared;
};

// For a volume that has started.
struct file_jobs *file_jobs_new(struct volume *volume);
// After file_jobs_stop. NULL is fine.
void file_jobs_free(struct file_jobs *jobs);

// -EALREADY if that is under way: it continues with these options. -EBUSY if something else is.
int file_jobs_start(struct file_jobs *jobs, enum file_job_kind kind, uint64_t inode,
                    struct file_job_options options);
// The job ends soon, if it is that file's. Does not wait.
void file_jobs_cancel(struct file_jobs *jobs, uint64_t inode);
// No job is under way when it returns, and none begins. Waits.
void file_jobs_stop(struct file_jobs *jobs);

void file_jobs_status_get(const struct file_jobs *jobs, struct file_job_status *status);
