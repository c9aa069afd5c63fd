// SPDX-License-Identifier: Apache-2.0
#include "fs/operations/file_job.h"

#include <errno.h>
#include <stdlib.h>
#include <sys/param.h>

#include "base/check.h"
#include "base/runtime/coroutine.h"
#include "base/runtime/environment.h"
#include "fs/files/live_inode.h"
#include "fs/operations/operation.h"
#include "fs/volume/volume.h"

enum { SLEEP_NS_MAX = 100 * 1000 * 1000 }; // so that a cancellation is noticed

struct file_jobs {
    struct volume *volume;
    struct file_job_status status;
    struct defragment defragment;
    uint64_t bytes_per_s, step_began_ns;
    bool is_cancelled, is_stopped;
    struct wait_queue idle;
};

// A step lasts as long as its bytes take at the rate. A slow one earns no burst.
static bool pace(void *context, uint64_t bytes)
{
    struct file_jobs *jobs = context;
    struct environment *environment = jobs->volume->environment;
    while (!jobs->is_cancelled && jobs->bytes_per_s != 0) {
        uint64_t due_ns = jobs->step_began_ns + bytes * 1000000000 / jobs->bytes_per_s;
        uint64_t now_ns = environment_boot_ns(environment);
        if (now_ns >= due_ns)
            break;
        environment_sleep(environment, MIN(due_ns - now_ns, SLEEP_NS_MAX));
    }
    jobs->step_began_ns = environment_boot_ns(environment);
    return !jobs->is_cancelled;
}

// Does some of it, and moves the offset.
static int step(struct file_jobs *jobs)
{
    struct file_job_status *status = &jobs->status;
    if (status->kind == FILE_JOB_ZERO)
        return operation_zero(jobs->volume, status->inode, &status->offset);
    return operation_defragment(jobs->volume, status->inode, &jobs->defragment, &status->offset);
}

static void run(void *argument)
{
    struct file_jobs *jobs = argument;
    struct file_job_status *status = &jobs->status;
    struct attributes file = {.generation = 0};
    int result = operation_get_attributes(jobs->volume, status->inode, &file);
    // The job may outlive its command and its file, whose number another then gets (rule 74).
    struct live_inodes_meant meant = {
        .of = {{status->inode, file.generation}}, .count = 1, .generation_mask = UINT64_MAX};
    coroutine_set_local(jobs->volume->scheduler, &meant);
    while (result == 0 && status->offset < OPERATION_FILE_END)
        result = jobs->is_cancelled ? -ECANCELED : step(jobs);
    status->result = result;
    status->is_running = false;
    wait_queue_wake_all(jobs->volume->scheduler, &jobs->idle);
}

int file_jobs_start(struct file_jobs *jobs, enum file_job_kind kind, uint64_t inode,
                    struct file_job_options options)
{
    if (jobs->status.is_running && (jobs->status.inode != inode || jobs->status.kind != kind))
        return -EBUSY;
    jobs->bytes_per_s = options.bytes_per_s;
    jobs->defragment.moves_shared = options.moves_shared;
    if (jobs->status.is_running)
        return -EALREADY;
    if (jobs->is_stopped)
        return -EIO;
    jobs->status = (struct file_job_status){.is_running = true, .kind = kind, .inode = inode};
    jobs->defragment.report = (struct defragment_report){0};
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
    status->report = jobs->defragment.report;
}

struct file_jobs *file_jobs_new(struct volume *volume)
{
    struct file_jobs *jobs = calloc(1, sizeof(*jobs));
    CHECK(jobs != NULL);
    jobs->volume = volume;
    jobs->defragment = (struct defragment){.pace = pace, .context = jobs};
    wait_queue_init(&jobs->idle);
    return jobs;
}

void file_jobs_free(struct file_jobs *jobs)
{
    CHECK(jobs == NULL || !jobs->status.is_running);
    free(jobs);
}
