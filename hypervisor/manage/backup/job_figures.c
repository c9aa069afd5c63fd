// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/manage/backup/job_figures.h"

#include <string.h>
#include <sys/param.h>
#include <sys/stat.h>

#include "base/cleanup.h"
#include "base/host/clock.h"
#include "base/json.h"
#include "base/memory.h"
#include "hypervisor/manage/backup/job_snapshots.h"
#include "hypervisor/manage/backup/series.h"
#include "hypervisor/manage/backup/vm_backup.h"
#include "hypervisor/storage/backup_contents.h"

enum { RECOUNT_S = 3600 };

static uint64_t allocated_bytes(const struct backup_contents *contents)
{
    uint64_t bytes = 0;
    for (size_t i = 0; i < contents->count; i++) {
        struct stat status;
        if (fstat(contents->members[i].file, &status) == 0)
            bytes += (uint64_t)status.st_blocks * S_BLKSIZE;
    }
    return bytes;
}

void job_figures_measure(const struct vm_backup *backup, uint64_t duration_ms)
{
    const struct job_settings *settings = &backup->job->settings;
    struct job_figures *figures = &backup->result->figures;
    CLEANUP_FREE struct vm *vm = memory_new(sizeof(*vm));
    CLEANUP_PATHS struct paths excluded = {.count = 0};
    TEXT(snapshot, JOB_SNAPSHOT_BYTES);
    TEXT(ignored, 1); // the figure stays unset, which must not fail a backup that was made
    CLEANUP_CONTENTS struct backup_contents contents = {
        .vm = vm, .snapshot = snapshot.bytes, .excluded = &excluded};
    figures->duration_ms = duration_ms;
    figures->bytes = json_number(backup->made, "bytes");
    job_snapshot_name(settings, backup->vm, json_text(backup->made, "id"), &snapshot);
    for (size_t i = 0; i < settings->excluded_disks.count; i++)
        paths_add(&excluded, ((const struct job_disk *)settings->excluded_disks.items)[i].id);
    if (!vm_load(vm, backup->vm->directory, &ignored))
        return;
    if (backup_contents_open(&contents, &ignored))
        figures->restored_bytes = allocated_bytes(&contents);
    vm_unload(vm);
}

void job_figures_count(const struct backup_job *job, struct repository *repository)
{
    for (size_t i = 0; i < job->state.vms.count; i++) {
        struct job_vm *vm = job_vm_at(&job->state.vms, i);
        struct job_series *own = backup_job_find_series(job, vm->id);
        uint64_t good = 0;
        SERIES(series);
        TEXT(name, NAME_MAX + 1);
        TEXT(ignored, 1); // the figures of such a series stay as they were
        if (own == NULL)
            continue;
        backup_job_name_series(job, vm->identity, own->number, &name);
        if (!series_open_all(&series, repository, name.bytes, &ignored))
            continue;
        if (series_count(&series) == 0) // health says so, and the next run need not
            own->newest[0] = '\0';
        series_check(&series);
        CLEANUP_FREE struct retention_backup *all = series_summarize(&series);
        for (size_t j = 0; j < series_count(&series); j++)
            good += retention_is_good(all, j);
        vm->figures.good = (struct layout_optional){true, good};
        vm->figures.damaged = (struct layout_optional){true, series_count(&series) - good};
    }
}

// A job that runs counts for itself. `repository` is NULL if the place cannot be opened.
static void renew(struct backup_job *job, struct repository *repository)
{
    TEXT(ignored, 1); // the job's next run counts them
    CLEANUP_CLOSE int lock = json_folder_lock(
        &job->record.folder, record_file(&job->record, BACKUP_JOB_LOCK).name, false, &ignored);
    uint64_t attempt = job->state.attempt;
    // After a run meanwhile, restic's list would be out of date.
    if (lock < 0 || !backup_job_load_state(job, &ignored) || job->state.attempt != attempt)
        return;
    if (repository != NULL)
        job_figures_count(job, repository);
    job->state.counted = clock_now_s(CLOCK_REALTIME);
    backup_job_save_state(job, &ignored);
}

void job_figures_renew(struct repository *repository)
{
    CLEANUP_PATHS struct paths names = {.count = 0};
    TEXT(ignored, 1); // the job's next run counts them
    if (*repository->place.name != '\0')
        record_list(&backup_job_records, &names, &ignored);
    for (size_t i = 0; i < names.count; i++) {
        BACKUP_JOB(job);
        if (backup_job_load(&job, names.each[i], &ignored) && !job.record.is_on_copy &&
            strcmp(job.settings.place, repository->place.name) == 0)
            renew(&job, repository);
    }
}

bool job_figures_are_old(const struct backup_job *job)
{
    return job->settings.enabled && job->state.series.count > 0 &&
           clock_now_s(CLOCK_REALTIME) > MAX(job->state.counted, job->state.attempt) + RECOUNT_S;
}

void job_figures_recount(struct backup_job *job)
{
    REPOSITORY(repository);
    TEXT(ignored, 1); // the job's next run reports it
    bool is_open = repository_open(&repository, job->settings.place, REPOSITORY_LIST, &ignored);
    renew(job, is_open ? &repository : NULL);
}
