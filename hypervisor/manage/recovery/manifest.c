// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/manage/recovery/manifest.h"

#include <string.h>

#include "base/host/mount_type.h"
#include "base/json.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/manage/backup/library.h"
#include "hypervisor/manage/backup/selection.h"
#include "hypervisor/manage/recovery/generations.h"
#include "hypervisor/manage/recovery/secrets.h"
#include "hypervisor/manage/settings/settings_file.h"
#include "hypervisor/store/home.h"

#define SERIES(...) LAYOUT_MEMBER(struct manifest_series, __VA_ARGS__)
#define MEMBER(...) LAYOUT_MEMBER(struct manifest, __VA_ARGS__)

static const struct layout series_layout =
    LAYOUT(struct manifest_series, SERIES(id, LAYOUT_TEXT, .is_required = true),
           SERIES(vm_id, LAYOUT_TEXT), SERIES(number, LAYOUT_NUMBER), SERIES(active, LAYOUT_FLAG),
           SERIES(restored_bytes, LAYOUT_NUMBER), SERIES(place, LAYOUT_TEXT),
           SERIES(newest, LAYOUT_TEXT), SERIES(restic_id, LAYOUT_TEXT));

const struct layout manifest_layout =
    LAYOUT(struct manifest, MEMBER(place, LAYOUT_TEXT), MEMBER(volumes, LAYOUT_TEXTS),
           MEMBER(predecessors, LAYOUT_TEXTS), MEMBER(vms, LAYOUT_LIST, .item = &job_named_layout),
           MEMBER(series, LAYOUT_LIST, .item = &series_layout),
           MEMBER(elsewhere, LAYOUT_LIST, .item = &series_layout), MEMBER(devices, LAYOUT_TEXTS),
           LAYOUT_NAMED("serial", struct manifest, lineage.serial, LAYOUT_NUMBER),
           LAYOUT_NAMED("steps", struct manifest, lineage.steps, LAYOUT_STRING),
           MEMBER(settings, LAYOUT_JSON, .is_required = true), MEMBER(omissions, LAYOUT_TEXTS));

// Neither a library nor a VM on a volume that this host lacks may pass for a deleted VM.
static void add_unseen_vms(struct manifest *manifest, const struct backup_job *job)
{
    for (size_t i = 0; i < job->state.vms.count; i++) {
        const struct job_vm *vm = job_vm_at(&job->state.vms, i);
        if (job_vm_find_same(&manifest->vms, vm) != NULL ||
            (mount_type_is_below_volume(vm->directory) &&
             !library_is_stand_in(vm->directory, NULL)))
            continue;
        struct job_vm *entry = layout_list_add(&manifest->vms, &job_named_layout);
        text_copy(entry->id, sizeof(entry->id), vm->id);
        text_copy(entry->identity, sizeof(entry->identity), vm->identity);
        layout_string_set(&entry->directory, vm->directory);
    }
}

static void add_series(struct manifest *manifest, const struct backup_job *job,
                       const struct job_series *own)
{
    const struct job_vm *vm = job_vm_find(&manifest->vms, own->vm_id);
    const struct job_vm *result = job_vm_find(&job->state.vms, own->vm_id);
    struct text name;
    if (vm == NULL || own->newest[0] == '\0')
        return;
    bool is_here = strcmp(own->place, manifest->place) == 0;
    struct manifest_series *series =
        layout_list_add(is_here ? &manifest->series : &manifest->elsewhere, &series_layout);
    text_copy(series->place, sizeof(series->place), own->place);
    text_copy(series->newest, sizeof(series->newest), own->newest);
    text_init(&name, series->id, sizeof(series->id));
    backup_job_name_series(job, vm->identity, own->number, &name);
    text_copy(series->vm_id, sizeof(series->vm_id), vm->id);
    series->number = own->number;
    series->active = job->settings.enabled && result != NULL;
    series->restored_bytes = result != NULL ? result->figures.restored_bytes : 0;
}

static bool add_job(struct manifest *manifest, const char *name, struct text *why)
{
    BACKUP_JOB(job);
    if (!backup_job_load(&job, name, why))
        return false;
    add_unseen_vms(manifest, &job);
    for (size_t i = 0; i < job.state.series.count; i++)
        add_series(manifest, &job, (const struct job_series *)job.state.series.items + i);
    for (size_t i = 0; i < job.state.predecessors.count; i++) {
        if (!paths_have(&manifest->predecessors, job.state.predecessors.each[i]))
            paths_add(&manifest->predecessors, job.state.predecessors.each[i]);
    }
    return true;
}

// After an upgrade from release 0.3.0 the store may have no ID yet.
static bool collect_settings(struct manifest *manifest, struct text *why)
{
    manifest->settings = settings_collect(why);
    if (manifest->settings != NULL && json_string(manifest->settings, "store") == NULL) {
        json_object_put(manifest->settings);
        manifest->settings = store_tend(why) ? settings_collect(why) : NULL;
    }
    return manifest->settings != NULL;
}

static bool collect(struct manifest *manifest, const struct repository *repository,
                    struct text *why)
{
    CLEANUP_PATHS struct paths jobs = {.count = 0};
    CANDIDATES(all);
    text_copy(manifest->place, sizeof(manifest->place), repository->place.name);
    mount_type_list_volumes(&manifest->volumes);
    if (!collect_settings(manifest, why) || !selection_survey(&all, why) ||
        !record_list(&backup_job_records, &jobs, why))
        return false;
    json_object_object_del(manifest->settings, "saved_ms");
    if (repository->type != &restic_repository)
        secrets_remove(manifest->settings, &manifest->omissions);
    for (size_t i = 0; i < all.count; i++)
        selection_describe(&all.each[i], layout_list_add(&manifest->vms, &job_named_layout));
    for (size_t i = 0; i < jobs.count; i++) {
        if (!add_job(manifest, jobs.each[i], why))
            return false;
    }
    for (size_t i = 0; i < manifest->series.count; i++) {
        struct manifest_series *series = manifest_series_at(manifest, i);
        struct json_object *backups = json_object_object_get(repository->series, series->id);
        text_copy(series->restic_id, sizeof(series->restic_id),
                  json_text(json_object_object_get(backups, series->newest), "restic_id"));
    }
    return true;
}

// They differ between hosts, and so are no reason for a new generation.
static void add_devices(struct json_object *value)
{
    struct json_object *devices = json_add_array(value, "devices");
    MOUNT_TABLE(table);
    mount_table_open(&table, MOUNT_TABLE_OWN);
    for (const struct mount_entry *entry; (entry = mount_table_next(&table)) != NULL;) {
        if (mount_entry_is_lunfs(entry) && entry->is_whole)
            json_append_text(devices, entry->source);
    }
}

static bool add_generation(struct repository *repository, const struct manifest *manifest,
                           struct text *why)
{
    CLEANUP_JSON struct json_object *value = layout_write(&manifest_layout, manifest);
    struct generation next = {.number = 0};
    struct text predecessors;
    if (!persistent_id_parse(json_text(manifest->settings, "store"), next.cluster)) {
        text_fail(why, CODE_SETTINGS, "they have no home yet; see `lunvm settings show`");
        return false;
    }
    text_init(&predecessors, next.predecessors, sizeof(next.predecessors));
    for (size_t i = 0; i < manifest->predecessors.count; i++)
        text_add(&predecessors, "%s ", manifest->predecessors.each[i]);
    generation_digest(value, next.digest);
    add_devices(value);
    return generations_add(repository, &next, value, why);
}

bool manifest_store(struct repository *repository, struct text *why)
{
    struct manifest manifest = {.stored = NULL};
    bool is_done =
        collect(&manifest, repository, why) && add_generation(repository, &manifest, why);
    layout_release(&manifest_layout, &manifest);
    return is_done;
}
