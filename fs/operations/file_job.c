// SPDX-License-Identifier: Apache-2.0
#include "fs/operations/file_job.h"

#include <errno.h>
#include <stdlib.h>

#include "base/check.h"
#include "base/runtime/coroutine.h"
#include "fs/operations/operation.h"
#include "fs/volume/volume.h"

struct file_jobs {
    struct volume *volume;
    struct file_job_status status;
    bool is_cancelled, is_stopped;
    struct wait_queue idle;
};

// Does some of it from `*offset` on, and moves that.
typedef int step(struct volume *volume, uint64_t inode, uint64_t *offset);

static step *const steps[] = {
    [FILE_JOB_DEFRAGMENT] = operation_defragment,
    [FILE_JOB_ZERO] = operation_zero,
};

static void run(void *argument)
{
    struct file_jobs *jobs = argument;
    struct file_job_status *status = &jobs->status;
    int result = 0;
    while (result == 0 && status->offset < OPERATION_FILE_END)
        result = jobs->is_cancelled
                     ? -ECANCELED
                     : steps[status->kind](jobs->volume, status->inode, &status->offset);
    status->result = result;
    status->is_running = false;
    wait_queue_wake_all(jobs->volume->scheduler, &jobs->idle);
}

int file_jobs_start(struct file_jobs *jobs, enum file_job_kind kind, uint64_t inode)
{
    if (jobs->status.is_running)
        return jobs->status.inode == inode && jobs->status.kind == kind ? -EALREADY : -EBUSY;
    if (jobs->is_stopped)
        return -EIO;
    jobs->status = (struct file_job_status){.is_running = true, .kind = kind, .inode = inode};
    jobs->is_cancelled = false;
    coroutine_start(jobs->volume->scheduler, "file job", run, jobs);
    return 0;
}

void file_jobs_cancel(struct file_jobs *jobs, uint64_t inode)
{
    if (jobs->status.inode == inode)
        jobs->is_cancelled = true;
}

void file_jobs_stop(struct file_jobs *jobs)
{
    jobs->is_stopped = jobs->is_cancelled = true;
    while (jobs->status.is_running)
        wait_queue_wait(jobs->volume->scheduler, &jobs->idle);
}

void file_jobs_status_get(const struct file_jobs *jobs, struct file_job_status *status)
{
    *status = jobs->status;
}

struct file_jobs *file_jobs_new(struct volume *volume)
{
    struct file_jobs *jobs = calloc(1, sizeof(*jobs));
    CHECK(jobs != NULL);
    jobs->volume = volume;
    wait_queue_init(&jobs->idle);
    return jobs;
}

void file_jobs_free(struct file_jobs *jobs)
{
    CHECK(jobs == NULL || !jobs->status.is_running);
    free(jobs);
}
