// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/manage/backup/job_figures.h"

#include <sys/stat.h>

#include "base/cleanup.h"
#include "base/json.h"
#include "base/memory.h"
#include "hypervisor/manage/backup/job_snapshots.h"
#include "hypervisor/manage/backup/series.h"
#include "hypervisor/manage/backup/vm_backup.h"
#include "hypervisor/storage/backup_contents.h"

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
        const struct job_series *own = backup_job_find_series(job, vm->id);
        uint64_t good = 0;
        SERIES(series);
        TEXT(name, NAME_MAX + 1);
        TEXT(ignored, 1); // the figures of such a series stay as they were
        if (own == NULL)
            continue;
        backup_job_name_series(job, vm->identity, own->number, &name);
        if (!series_open(&series, repository, name.bytes, false, &ignored))
            continue;
        series_check(&series);
        CLEANUP_FREE struct retention_backup *all = series_summarize(&series);
        for (size_t j = 0; j < series_count(&series); j++)
            good += retention_is_good(all, j);
        vm->figures.good = (struct layout_optional){true, good};
        vm->figures.damaged = (struct layout_optional){true, series_count(&series) - good};
    }
}
