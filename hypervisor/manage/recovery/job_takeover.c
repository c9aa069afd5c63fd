// SPDX-License-Identifier: Apache-2.0
// Makes a backup job of the lost cluster, and its series, this cluster's own.
#include <string.h>

#include "base/cleanup.h"
#include "base/host/clock.h"
#include "base/json.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/manage/recovery/steps.h"

// Without an entry in its state, the job would leave the series alone and begin another (rule 108).
static bool adopt_series(const struct recovery *recovery, struct backup_job *job,
                         const struct lost_vm *vm, uint64_t number, struct text *why)
{
    SERIES(series);
    TEXT(name, NAME_MAX + 1);
    backup_job_name_series(job, vm->id.first, number, &name);
    if (!series_open(&series, recovery->repository, name.bytes, false, why))
        return false;
    if (series_count(&series) == 0)
        return true;
    // Its catalog was lost with the volume, which is no news for the next run.
    if (recovery->repository->type == &restic_repository &&
        !(series_lock(&series, true, why) && series_save(&series, why)))
        return false;
    struct job_series *own = layout_list_add(&job->state.series, &job_series_layout);
    text_copy(own->vm_id, sizeof(own->vm_id), vm->id.text);
    text_copy(own->place, sizeof(own->place), job->settings.place);
    text_copy(own->newest, sizeof(own->newest), json_text(series_newest(&series), "id"));
    own->number = number;
    return true;
}

static uint64_t find_number(const struct manifest *manifest, const struct backup_job *job,
                            const struct lost_vm *vm)
{
    for (size_t i = 0; i < manifest->series.count; i++) {
        const struct manifest_series *series = manifest_series_at(manifest, i);
        if (strcmp(series->vm_id, vm->id.text) == 0 &&
            strncmp(series->id, job->settings.id, PLACE_ID_BYTES - 1) == 0)
            return series->number;
    }
    return 1;
}

static void add_once(struct paths *all, const char *text)
{
    if (!paths_have(all, text))
        paths_add(all, text);
}

static bool adopt_all(const struct recovery *recovery, struct backup_job *job, struct text *why)
{
    const struct manifest *manifest = &recovery->manifest;
    if (strcmp(recovery->generation.cluster, job->record.store_id) != 0)
        add_once(&job->state.predecessors, recovery->generation.cluster);
    for (size_t i = 0; i < manifest->predecessors.count; i++)
        add_once(&job->state.predecessors, manifest->predecessors.each[i]);
    for (const struct lost_vm *vm = recovery->vms; vm < recovery->vms + recovery->count; vm++) {
        // Backups of a stale VM would displace the original's last ones.
        if (vm->exists && !vm->is_stale && strcmp(job->settings.place, manifest->place) == 0 &&
            backup_job_find_series(job, vm->id.text) == NULL &&
            !adopt_series(recovery, job, vm, find_number(manifest, job, vm), why))
            return false;
    }
    return backup_job_save_state(job, why);
}

// Otherwise each host would leave the job to one that has the lost volumes.
static void follow_volumes(const struct recovery *recovery, struct job_settings *settings)
{
    struct paths volumes = {.count = 0};
    for (size_t i = 0; i < settings->volumes.count; i++) {
        char path[PATH_MAX];
        TEXT(ignored, 1); // it had no VM that has come back
        if (recovery_map(recovery, settings->volumes.each[i], path, &ignored) &&
            paths_have(&recovery->mounted, path))
            add_once(&volumes, path);
    }
    paths_deinit(&settings->volumes);
    settings->volumes = volumes;
    for (size_t i = 0; i < settings->vms.count; i++) {
        struct job_vm *named = job_vm_at(&settings->vms, i);
        const struct lost_vm *vm = recovery_find_vm(recovery, named->id);
        if (vm != NULL && vm->exists)
            layout_string_set(&named->directory, vm->directory);
    }
}

static bool complete(const struct recovery *recovery, struct backup_job *job, struct text *why)
{
    const struct record *record = &job->record;
    CLEANUP_CLOSE int lock =
        json_folder_lock(&record->folder, record_file(record, BACKUP_JOB_LOCK).name, false, why);
    if (lock == -EAGAIN)
        text_fail(why, CODE_BUSY, "it is running");
    return lock >= 0 && backup_job_decode(job, why) && backup_job_load_state(job, why) &&
           adopt_all(recovery, job, why);
}

// The state comes first, because a host may run the job as soon as its settings are there.
bool recovery_take_over_job(const struct recovery *recovery, struct json_object *entry,
                            struct text *why)
{
    BACKUP_JOB(job);
    if (!record_take_any(&job.record, &backup_job_records, json_text(entry, "name"), why))
        return false;
    if (job.record.value != NULL)
        return complete(recovery, &job, why);
    job.record.value = json_object_get(json_object_object_get(entry, "value"));
    if (!backup_job_decode(&job, why))
        return false;
    job.settings.added = job.settings.changed = clock_now_s(CLOCK_REALTIME);
    follow_volumes(recovery, &job.settings);
    if (!backup_job_make_files(&job, why) || !adopt_all(recovery, &job, why) ||
        !backup_job_store(&job, why))
        return false;
    recovery_tell(recovery->wish->place.say, "restored the backup job %s", job.record.name);
    return true;
}
