// SPDX-License-Identifier: Apache-2.0
// Makes a backup job of the lost cluster, and its series, this cluster's own.
#include <inttypes.h>
#include <string.h>

#include "base/cleanup.h"
#include "base/host/clock.h"
#include "base/json.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/manage/backup/deletion.h"
#include "hypervisor/manage/backup/stamp.h"
#include "hypervisor/manage/recovery/steps.h"

enum { KEEP_ALL = 1000000 };

// The manifest's series of this job and VM. Without one, the first.
static void name_series(const struct recovery *recovery, const struct backup_job *job,
                        const struct lost_vm *vm, struct job_series *own)
{
    own->number = 1;
    for (const struct lost_backup *backup = vm->backups; backup < vm->backups + vm->count;
         backup++) {
        const struct manifest_series *listed =
            recovery_find_series(recovery, backup->source, backup->series);
        if (listed != NULL && strncmp(backup->series, job->settings.id, PLACE_ID_BYTES - 1) == 0 &&
            strcmp(backup->source->repository.place.name, job->settings.place) == 0)
            own->number = listed->number;
    }
    text_copy(own->vm_id, sizeof(own->vm_id), vm->id.text);
    text_copy(own->place, sizeof(own->place), job->settings.place);
}

static bool is_in_data(const struct lost_vm *vm, const char *backup)
{
    for (size_t i = 0; i < vm->count; i++) {
        if (strcmp(vm->backups[i].id, backup) == 0)
            return vm->backups[i].stamp <= vm->data_stamp;
    }
    return false;
}

// The job continues only a series whose newest backup its state names, and otherwise begins another
// (rule 108). So it never expires a backup that is newer than the VM's data, or one in a place that
// could not be read.
static bool adopt_series(struct recovery *recovery, struct backup_job *job,
                         const struct lost_vm *vm, struct text *why)
{
    struct source *source = recovery_find_source(recovery, job->settings.place);
    struct job_series *own = backup_job_find_series(job, vm->id.text);
    SERIES(series);
    TEXT(name, NAME_MAX + 1);
    if (own != NULL && own->newest[0] != '\0')
        return true;
    own = own ?: layout_list_add(&job->state.series, &job_series_layout);
    name_series(recovery, job, vm, own);
    if (source == NULL)
        return true;
    backup_job_name_series(job, vm->id.first, own->number, &name);
    struct repository *repository = &source->repository;
    if (repository->place.append_only && repository->type == &share_repository &&
        !repository->keeps_catalogs_apart) {
        repository->keeps_catalogs_apart = true;
        if (!repository_open_catalogs(repository, &repository->catalogs, REPOSITORY_USE, why))
            return false;
    }
    if (!series_open(&series, repository, name.bytes, false, why))
        return false;
    if (!is_in_data(vm, json_text(series_newest(&series), "id")))
        return true;
    // Its catalog was lost with the volume, which is no news for the next run.
    if ((repository->type == &restic_repository || repository->keeps_catalogs_apart) &&
        !(series_lock(&series, true, why) && series_save(&series, why)))
        return false;
    text_copy(own->newest, sizeof(own->newest), json_text(series_newest(&series), "id"));
    ledger_add(recovery, "series", name.bytes);
    return true;
}

static void add_once(struct paths *all, const char *text)
{
    if (!paths_have(all, text))
        paths_add(all, text);
}

static bool adopt_all(struct recovery *recovery, struct backup_job *job, struct text *why)
{
    const struct manifest *manifest = &recovery->manifest;
    TEXT(predecessor, NAME_MAX);
    text_add(&predecessor, "%s@%" PRIu64, recovery->generation.cluster, recovery->last_stamp);
    if (strcmp(recovery->generation.cluster, job->record.store_id) != 0)
        add_once(&job->state.predecessors, predecessor.bytes);
    for (size_t i = 0; i < manifest->predecessors.count; i++)
        add_once(&job->state.predecessors, manifest->predecessors.each[i]);
    if (recovery->count > 0) // this cluster's backups come after all of the lost one
        stamp_next(recovery->vms[0].stamp);
    for (const struct lost_vm *vm = recovery->vms; vm < recovery->vms + recovery->count; vm++) {
        if (vm->exists && !vm->is_library && !adopt_series(recovery, job, vm, why))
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

static bool complete(struct recovery *recovery, struct backup_job *job, struct text *why)
{
    const struct record *record = &job->record;
    CLEANUP_CLOSE int lock =
        json_folder_lock(&record->folder, record_file(record, BACKUP_JOB_LOCK).name, false, why);
    if (lock == -EAGAIN)
        text_fail(why, CODE_BUSY, "it is running");
    return lock >= 0 && backup_job_decode(job, why) && backup_job_load_state(job, why) &&
           adopt_all(recovery, job, why);
}

// Later settings may have had a longer retention, and the series still have those backups.
static bool delay_retention(const struct recovery *recovery, struct backup_job *job)
{
    struct retention_policy all = backup_job_policy(job);
    all.last = KEEP_ALL;
    return recovery->generation.stamp < recovery->last_stamp && deletion_note_retention(job, &all);
}

// The state comes first, because a host may run the job as soon as its settings are there.
bool recovery_take_over_job(struct recovery *recovery, struct json_object *entry, struct text *why)
{
    BACKUP_JOB(job);
    if (!record_take_any(&job.record, &backup_job_records, json_text(entry, "name"), why))
        return false;
    if (job.record.value != NULL)
        return complete(recovery, &job, why);
    if (ledger_has(recovery, backup_job_records.folder, job.record.name))
        return true;
    job.record.value = json_object_get(json_object_object_get(entry, "value"));
    if (!backup_job_decode(&job, why))
        return false;
    job.settings.added = job.settings.changed = clock_now_s(CLOCK_REALTIME);
    follow_volumes(recovery, &job.settings);
    if (!backup_job_make_files(&job, why) || !adopt_all(recovery, &job, why))
        return false;
    bool is_delayed = delay_retention(recovery, &job);
    if (!backup_job_store(&job, why))
        return false;
    if (is_delayed)
        recovery_tell(recovery->wish->place.warn,
                      "the backup job %s has older settings, and so deletes nothing for %d days; "
                      "check its retention",
                      job.record.name, DELETION_GRACE_DAYS);
    ledger_add(recovery, backup_job_records.folder, job.record.name);
    recovery_tell(recovery->wish->place.say, "restored the backup job %s", job.record.name);
    return true;
}

// --- deletions -----------------------------------------------------------------------------------

static bool withdraw(struct recovery *recovery, const struct lost_vm *vm,
                     const struct lost_backup *backup, struct text *why)
{
    SERIES(series);
    size_t count = 0;
    bool is_marked = false;
    if (!series_open(&series, &backup->source->repository, backup->series, false, why))
        return false;
    for (size_t i = 0; i < series_count(&series); i++)
        is_marked |= deletion_due_time(series_at(&series, i)) != 0;
    if (is_marked &&
        !(series_lock(&series, true, why) && deletion_undo(&series, NULL, &count, why)))
        return false;
    if (count > 0)
        recovery_tell(recovery->wish->place.warn,
                      "undeleted %zu backup(s) of %s, which the lost cluster was about to remove",
                      count, vm->former);
    ledger_add(recovery, "undeleted", backup->series);
    return true;
}

void recovery_withdraw_deletions(struct recovery *recovery, const struct lost_vm *vm)
{
    for (const struct lost_backup *backup = vm->backups; backup < vm->backups + vm->count;
         backup++) {
        TEXT(why, SERIES_WHY_BYTES);
        if (!backup->is_own || backup->source->repository.type != &share_repository ||
            backup->source->repository.place.append_only ||
            ledger_has(recovery, "undeleted", backup->series) ||
            withdraw(recovery, vm, backup, &why))
            continue;
        recovery_tell(recovery->wish->place.warn, "cannot undelete the backups of %s: %s",
                      vm->former, why.bytes);
        recovery->failed_count++;
        return;
    }
}
