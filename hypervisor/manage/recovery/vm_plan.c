// SPDX-License-Identifier: Apache-2.0
// Which VMs a recovery restores, from which backups, and where to. Nothing here writes.
#include <string.h>
#include <sys/param.h>
#include <sys/stat.h>

#include "base/cleanup.h"
#include "base/json.h"
#include "base/memory.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/manage/backup/selection.h"
#include "hypervisor/manage/recovery/steps.h"
#include "hypervisor/vm/catalog/vm_names.h"

struct lost_vm *recovery_find_vm(const struct recovery *recovery, const char *id)
{
    for (size_t i = 0; i < recovery->count; i++) {
        if (strcmp(recovery->vms[i].id.text, id) == 0)
            return &recovery->vms[i];
    }
    return NULL;
}

// --- the backups ---------------------------------------------------------------------------------

// A series of release 0.3.0 has only the `first` of an ID, which is a part of its name. Unless the
// manifest or another series knows the ID, the VM gets one that is the same at each attempt.
static bool identify(const struct recovery *recovery, const struct series *series,
                     struct persistent_id *id)
{
    struct job_vm key = {.directory = NULL};
    TEXT(value, PERSISTENT_ID_VALUE_BYTES);
    text_copy(key.identity, sizeof(key.identity), series->id + PLACE_ID_BYTES);
    key.identity[strcspn(key.identity, "-")] = '\0';
    const struct job_vm *listed = job_vm_find_same(&recovery->manifest.vms, &key);
    persistent_id_derive("", key.identity, key.id);
    const char *known = key.id;
    for (size_t i = 0; i < recovery->count; i++) {
        if (strcmp(recovery->vms[i].id.first, key.identity) == 0)
            known = recovery->vms[i].id.text;
    }
    if (listed != NULL && listed->id[0] != '\0')
        known = listed->id;
    text_add(&value, "%s %s", json_text_or(series->catalog, "vm_id", known), key.identity);
    return persistent_id_decode(value.bytes, value.length, id);
}

static const struct manifest_series *find_listed(const struct manifest *manifest, const char *id)
{
    for (size_t i = 0; i < manifest->series.count; i++) {
        if (strcmp(manifest_series_at(manifest, i)->id, id) == 0)
            return manifest_series_at(manifest, i);
    }
    return NULL;
}

static void add_backups(struct lost_vm *vm, const struct series *series,
                        const struct manifest_series *listed)
{
    CLEANUP_FREE struct retention_backup *all = series_summarize(series);
    uint64_t time = 0;
    vm->backups =
        memory_resize(vm->backups, vm->count + series_count(series), sizeof(*vm->backups));
    for (size_t i = 0; i < series_count(series); i++) {
        struct lost_backup *backup = &vm->backups[vm->count++];
        time = MAX(time, all[i].time);
        *backup = (struct lost_backup){
            .index = i,
            .time = time,
            .restored_bytes =
                json_number(series_at(series, retention_chain_start(all, i)), "bytes"),
            .is_own = listed != NULL,
            .is_good = retention_is_good(all, i),
            .is_partial = *json_text(series_newest(series), "excluded") != '\0'};
        if (listed != NULL && listed->restored_bytes != 0)
            backup->restored_bytes = listed->restored_bytes;
        text_copy(backup->series, sizeof(backup->series), series->id);
        text_copy(backup->id, sizeof(backup->id), json_text(series_at(series, i), "id"));
    }
    vm->has_whole_series |=
        listed != NULL && listed->active && !vm->backups[vm->count - 1].is_partial;
    if (time < vm->time)
        return;
    vm->time = time;
    text_copy(vm->former, sizeof(vm->former),
              json_text_or(series->catalog, "directory", vm->id.first));
}

// With `postponed`, one that lacks its VM's ID is only added to that.
static void add_series(struct recovery *recovery, const char *name, struct paths *postponed)
{
    struct persistent_id id;
    SERIES(series);
    TEXT(why, SERIES_WHY_BYTES);
    if (!series_open(&series, recovery->repository, name, false, &why) ||
        !identify(recovery, &series, &id)) {
        recovery_tell(recovery->wish->place.warn, "cannot read the series %s: %s", name,
                      why.length > 0 ? why.bytes : "its VM has an invalid ID");
        recovery->failed_count++;
        return;
    }
    if (series_count(&series) == 0)
        return;
    if (postponed != NULL && json_string(series.catalog, "vm_id") == NULL) {
        paths_add(postponed, name);
        return;
    }
    struct lost_vm *vm = recovery_find_vm(recovery, id.text);
    if (vm == NULL) {
        vm = &recovery->vms[recovery->count++];
        vm->id = id;
    }
    series_check(&series);
    add_backups(vm, &series, find_listed(&recovery->manifest, name));
}

// Another series with the VM's ID may be that of a test cluster. A job that excludes a disk must
// not cost the disk that another job has.
static int best_first(const void *one, const void *other)
{
    const struct lost_backup *a = one, *b = other;
    if (a->is_own != b->is_own)
        return a->is_own ? -1 : 1;
    if (a->is_partial != b->is_partial)
        return a->is_partial ? 1 : -1;
    if (a->time != b->time)
        return a->time > b->time ? -1 : 1;
    return (a->index < b->index) - (a->index > b->index);
}

static int newest_first(const void *one, const void *other)
{
    const struct lost_vm *a = one, *b = other;
    return a->time == b->time ? strcmp(a->former, b->former) : a->time > b->time ? -1 : 1;
}

static bool survey(struct recovery *recovery, struct text *why)
{
    CLEANUP_PATHS struct paths ids = {.count = 0};
    CLEANUP_PATHS struct paths postponed = {.count = 0};
    if (!series_list(recovery->repository, &ids, why))
        return false;
    recovery->vms = memory_new((ids.count + 1) * sizeof(*recovery->vms));
    for (size_t i = 0; i < ids.count; i++) {
        if (series_is_id(ids.each[i]))
            add_series(recovery, ids.each[i], &postponed);
    }
    for (size_t i = 0; i < postponed.count; i++)
        add_series(recovery, postponed.each[i], NULL);
    for (struct lost_vm *vm = recovery->vms; vm < recovery->vms + recovery->count; vm++) {
        for (size_t i = 0; i < vm->count; i++)
            vm->backups[i].is_partial &= vm->has_whole_series;
        qsort(vm->backups, vm->count, sizeof(*vm->backups), best_first);
    }
    qsort(recovery->vms, recovery->count, sizeof(*recovery->vms), newest_first);
    if (recovery->count > 0 || recovery->manifest.settings != NULL)
        return true;
    text_fail(why, CODE_NO_BACKUP, "%s has no backups", recovery->repository->place.path);
    return false;
}

// --- which VMs -----------------------------------------------------------------------------------

// The cluster was lost during the run that first backed it up, or a host of 0.3.0 has run the job.
static bool is_newer_than_manifest(const struct recovery *recovery, const struct lost_vm *vm)
{
    for (size_t i = 0; i < json_length(recovery->jobs); i++) {
        const char *job =
            json_text(json_object_object_get(json_at(recovery->jobs, i), "value"), "id");
        for (size_t j = 0; j < vm->count; j++) {
            if (vm->backups[j].time > recovery->generation.time &&
                strncmp(vm->backups[j].series, job, PLACE_ID_BYTES - 1) == 0)
                return true;
        }
    }
    return false;
}

// `used` gets the words of --vm that mean it. Only its ID brings a deleted VM back.
static void choose(const struct recovery *recovery, struct lost_vm *vm, struct paths *used)
{
    const struct paths *named = &recovery->wish->vms;
    struct job_vm key = {.directory = NULL};
    text_copy(key.id, sizeof(key.id), vm->id.text);
    text_copy(key.identity, sizeof(key.identity), vm->id.first);
    const struct job_vm *listed = job_vm_find_same(&recovery->manifest.vms, &key);
    bool was_alive = listed != NULL || recovery->manifest.settings == NULL ||
                     is_newer_than_manifest(recovery, vm);
    if (listed != NULL)
        text_copy(vm->former, sizeof(vm->former), listed->directory);
    vm->is_wanted = paths_have(named, vm->id.text) ||
                    (was_alive && (named->count == 0 || paths_have(named, basename(vm->former))));
    vm->is_postponed = was_alive && !vm->is_wanted;
    if (vm->is_wanted) {
        paths_add(used, vm->id.text);
        paths_add(used, basename(vm->former));
    } else if (named->count == 0) {
        recovery_tell(recovery->wish->place.say,
                      "left out %s (%s): it was deleted, or is another cluster's", vm->former,
                      vm->id.text);
    }
}

static void report_without_backup(struct recovery *recovery, const struct candidates *present)
{
    const struct manifest *manifest = &recovery->manifest;
    for (size_t i = 0; i < manifest->vms.count && recovery->wish->vms.count == 0; i++) {
        const struct job_vm *vm = job_vm_at(&manifest->vms, i);
        bool had_backups = false;
        if (recovery_find_vm(recovery, vm->id) != NULL || selection_find(present, vm->id) != NULL)
            continue;
        for (size_t j = 0; j < manifest->series.count; j++)
            had_backups |= strcmp(manifest_series_at(manifest, j)->vm_id, vm->id) == 0;
        recovery->failed_count += had_backups;
        recovery_tell(recovery->wish->place.warn, "%s has no backup in this place%s", vm->directory,
                      had_backups ? " any more" : "");
    }
}

// --- where to ------------------------------------------------------------------------------------

static bool is_taken(const struct recovery *recovery, const struct lost_vm *vm)
{
    struct stat status;
    for (const struct lost_vm *other = recovery->vms; other < vm; other++) {
        if (strcmp(other->directory, vm->directory) == 0)
            return true;
    }
    return lstat(vm->directory, &status) == 0;
}

static bool choose_directory(const struct recovery *recovery, struct lost_vm *vm, struct text *why)
{
    TEXT(other, PATH_MAX);
    if (!recovery_map(recovery, vm->former, vm->directory, why))
        return false;
    if (!is_taken(recovery, vm))
        return true;
    text_add(&other, "%s-%.8s", vm->directory, vm->id.text);
    recovery_tell(recovery->wish->place.warn, "%s is taken, so %s gets the name %s", vm->directory,
                  vm->former, basename(other.bytes));
    text_copy(vm->directory, sizeof(vm->directory), other.bytes);
    if (!is_taken(recovery, vm) && paths_find_holder(&recovery->mounted, vm->directory) != NULL)
        return true;
    text_fail(why, CODE_EXISTS, "%s cannot be used either; rename what is in the way",
              vm->directory);
    return false;
}

// Its promotion would make two VMs with one ID (rule 99).
static void leave_out_replicas(const struct recovery *recovery)
{
    CLEANUP_PATHS struct paths replicas = {.count = 0};
    vm_names_list_replicas(NULL, &replicas);
    for (size_t i = 0; i < replicas.count; i++) {
        struct persistent_id id;
        struct lost_vm *vm = persistent_id_read_path(replicas.each[i], &id) == 0
                                 ? recovery_find_vm(recovery, id.text)
                                 : NULL;
        if (vm == NULL || !vm->is_wanted)
            continue;
        vm->is_wanted = false;
        recovery_tell(recovery->wish->place.warn, "left out %s: fail over to its replica %s",
                      vm->former, replicas.each[i]);
    }
}

static bool choose_all(struct recovery *recovery, struct text *why)
{
    const struct paths *named = &recovery->wish->vms;
    CLEANUP_PATHS struct paths used = {.count = 0};
    for (size_t i = 0; i < recovery->count; i++)
        choose(recovery, &recovery->vms[i], &used);
    leave_out_replicas(recovery);
    for (size_t i = 0; i < named->count; i++) {
        if (paths_have(&used, named->each[i]))
            continue;
        text_fail(why, CODE_NO_BACKUP,
                  "the place has no VM '%s' of that cluster; a deleted one needs its ID",
                  named->each[i]);
        return false;
    }
    return true;
}

// A VM that only release 0.3.0 has backed up may never have been lost.
static const struct candidate *find_present(const struct candidates *present,
                                            const struct persistent_id *id)
{
    char made_up[PERSISTENT_ID_BYTES];
    persistent_id_derive("", id->first, made_up);
    for (size_t i = 0; strcmp(made_up, id->text) == 0 && i < present->count; i++) {
        if (strcmp(present->each[i].id.first, id->first) == 0)
            return &present->each[i];
    }
    return selection_find(present, id->text);
}

bool recovery_plan_vms(struct recovery *recovery, struct text *why)
{
    CANDIDATES(present);
    if (!selection_survey(&present, why) || !survey(recovery, why) || !choose_all(recovery, why))
        return false;
    report_without_backup(recovery, &present);
    for (struct lost_vm *vm = recovery->vms; vm < recovery->vms + recovery->count; vm++) {
        const struct candidate *found = find_present(&present, &vm->id);
        vm->exists = found != NULL;
        if (found != NULL)
            text_copy(vm->directory, sizeof(vm->directory), found->directory);
        else if (vm->is_postponed)
            recovery_tell(recovery->wish->place.say, "left out %s (%s): --vm does not name it",
                          vm->former, vm->id.text);
        else if (vm->is_wanted && !choose_directory(recovery, vm, why))
            return false;
    }
    return true;
}
