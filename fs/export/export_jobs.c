// SPDX-License-Identifier: Apache-2.0
#include "fs/export/export_jobs.h"

#include <stdlib.h>

#include "base/memory.h"
#include "fs/export/export_private.h"
#include "fs/export/export_state.h"
#include "fs/volume/volume.h"

struct job {
    struct exports *exports;
    export_stop_job *stop; // NULL: it restores
    struct export *export;
    export_restore_job *restore;
    struct export_options options;
    struct disk_claim claim;
};

static void run(void *argument)
{
    struct job *job = argument;
    struct exports *exports = job->exports;
    if (job->stop != NULL)
        job->stop(job->export);
    else
        job->restore(exports, &job->options, &job->claim);
    free(job);
    exports->job_count--;
    wait_queue_wake_all(exports->volume->scheduler, &exports->ended);
}

static void start(const struct job *wanted)
{
    struct job *job = memory_new(sizeof(*job));
    *job = *wanted;
    job->exports->job_count++;
    coroutine_start(job->exports->volume->scheduler, "export", run, job);
}

static void wait_for_change(struct exports *exports)
{
    wait_queue_wait(exports->volume->scheduler, &exports->ended);
}

static struct export *first_served(const struct exports *exports)
{
    struct export *export;
    LIST_FOREACH (export, &exports->all, link) {
        if (!export->is_ending && export_has_server(export))
            return export;
    }
    return NULL;
}

void export_jobs_stop_all(struct exports *exports, export_stop_job *stop)
{
    while (!LIST_EMPTY(&exports->all) || exports->job_count > 0) {
        struct export *export = first_served(exports);
        if (export == NULL || exports->job_count == EXPORT_JOBS_MAX) {
            wait_for_change(exports);
            continue;
        }
        export->is_ending = true;
        start(&(struct job){.exports = exports, .stop = stop, .export = export});
    }
}

static void start_restore(void *context, const struct export_options *options,
                          const struct disk_claim *claim)
{
    struct job *job = context;
    while (job->exports->job_count == EXPORT_JOBS_MAX)
        wait_for_change(job->exports);
    job->options = *options;
    job->claim = *claim;
    start(job);
}

void export_jobs_restore_all(struct exports *exports, export_restore_job *restore)
{
    struct job job = {.exports = exports, .restore = restore};
    export_state_visit(exports->run_id, start_restore, &job);
    while (exports->job_count > 0)
        wait_for_change(exports);
}

bool export_jobs_try_restore(struct exports *exports, export_restore_job *restore,
                             const struct export_options *options, const struct disk_claim *claim)
{
    if (exports->job_count == EXPORT_JOBS_MAX)
        return false;
    start(&(struct job){
        .exports = exports, .restore = restore, .options = *options, .claim = *claim});
    return true;
}
