// SPDX-License-Identifier: Apache-2.0
// Which VMs a recovery restores, from which backups, and where to. Nothing here writes.
#include <string.h>
#include <sys/param.h>
#include <sys/stat.h>

#include "base/cleanup.h"
#include "base/json.h"
#include "base/memory.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/manage/backup/deletion.h"
#include "hypervisor/manage/backup/library.h"
#include "hypervisor/manage/backup/selection.h"
#include "hypervisor/manage/backup/stamp.h"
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

static bool is_pinned(const struct recovery *recovery, const struct manifest_series *listed)
{
    return recovery->is_exact && listed != NULL && listed->newest[0] != '\0';
}

// Whether one of its first `count` backups is dated after the point of the recovery.
static bool crosses_back(const struct recovery *recovery, const struct series *series, size_t count)
{
    bool crosses = false;
    for (size_t i = 0; recovery->wish->before != 0 && i < count; i++)
        crosses |= json_number(series_at(series, i), "time") >= recovery->wish->before;
    return crosses;
}

// How many of its first backups are not later than the point of the recovery.
static size_t count_in_time(const struct recovery *recovery, const struct series *series,
                            const struct manifest_series *listed)
{
    uint64_t before = recovery->wish->before;
    size_t count = series_count(series);
    if (recovery->is_exact && listed == NULL)
        return 0;
    if (is_pinned(recovery, listed))
        return (series_index_of(series, listed->newest) + 1) % (count + 1);
    while (before != 0 && count > 0 && json_number(series_at(series, count - 1), "time") >= before)
        count--;
    return count;
}

static void add_backups(struct lost_vm *vm, struct source *source, const struct series *series,
                        size_t end, bool is_exact, const struct manifest_series *listed)
{
    CLEANUP_FREE struct retention_backup *all = series_summarize(series);
    uint64_t stamp = 0;
    vm->backups =
        memory_resize(vm->backups, vm->count + series_count(series), sizeof(*vm->backups));
    // Only the backup that a generation names is known not to be forged.
    for (size_t i = is_exact && listed->newest[0] != '\0' ? end - 1 : 0; i < end; i++) {
        struct lost_backup *backup = &vm->backups[vm->count++];
        stamp = MAX(stamp, stamp_of(series_at(series, i)));
        *backup = (struct lost_backup){
            .source = source,
            .index = i,
            .stamp = stamp,
            .time = all[i].time,
            .restored_bytes =
                json_number(series_at(series, retention_chain_start(all, i)), "bytes"),
            .is_own = listed != NULL,
            .is_deleted = !is_exact && deletion_is_marked(series_at(series, i)),
            .is_good = retention_is_good(all, i),
            .is_partial = *json_text(series_at(series, end - 1), "excluded") != '\0'};
        if (listed != NULL && listed->restored_bytes != 0)
            backup->restored_bytes = listed->restored_bytes;
        text_copy(backup->series, sizeof(backup->series), series->id);
        text_copy(backup->id, sizeof(backup->id), json_text(series_at(series, i), "id"));
    }
    vm->has_whole_series |=
        listed != NULL && listed->active && !vm->backups[vm->count - 1].is_partial;
    if (stamp < vm->stamp)
        return;
    vm->stamp = stamp;
    text_copy(vm->former, sizeof(vm->former),
              json_text_or(series->catalog, "directory", vm->id.first));
}

// With `postponed`, one that lacks its VM's ID is only added to that.
static void add_series(struct recovery *recovery, struct source *source, const char *name,
                       struct paths *postponed, struct paths *unread)
{
    const struct manifest_series *listed = recovery_find_series(recovery, source, name);
    struct persistent_id id;
    SERIES(series);
    TEXT(why, SERIES_WHY_BYTES);
    if (!series_open_all(&series, &source->repository, name, &why) ||
        !identify(recovery, &series, &id)) {
        recovery_tell(recovery->wish->place.warn, "cannot read the series %s: %s", name,
                      why.length > 0 ? why.bytes : "its VM has an invalid ID");
        recovery->failed_count++;
        paths_add(unread, name);
        return;
    }
    size_t end = count_in_time(recovery, &series, listed);
    if (end == 0)
        return;
    if (postponed != NULL && json_string(series.catalog, "vm_id") == NULL) {
        paths_add(postponed, name);
        return;
    }
    struct lost_vm *vm = recovery_find_vm(recovery, id.text);
    if (vm == NULL) {
        recovery->vms = memory_resize(recovery->vms, recovery->count + 1, sizeof(*vm));
        vm = &recovery->vms[recovery->count++];
        *vm = (struct lost_vm){.id = id};
    }
    vm->has_wrong_dates |= !is_pinned(recovery, listed) && crosses_back(recovery, &series, end);
    series_check(&series);
    add_backups(vm, source, &series, end, recovery->is_exact, listed);
}

// Another series with the VM's ID may be that of a test cluster. A job that excludes a disk must
// not cost the disk that another job has.
static int best_first(const void *one, const void *other)
{
    const struct lost_backup *a = one, *b = other;
    if (a->is_own != b->is_own)
        return a->is_own ? -1 : 1;
    if (a->is_deleted != b->is_deleted)
        return a->is_deleted ? 1 : -1;
    if (a->is_partial != b->is_partial)
        return a->is_partial ? 1 : -1;
    if (a->stamp != b->stamp)
        return a->stamp > b->stamp ? -1 : 1;
    if (a->source->manifest.lineage.serial != b->source->manifest.lineage.serial)
        return a->source->manifest.lineage.serial > b->source->manifest.lineage.serial ? -1 : 1;
    return (a->index < b->index) - (a->index > b->index) ?: strcmp(a->id, b->id);
}

static int newest_first(const void *one, const void *other)
{
    const struct lost_vm *a = one, *b = other;
    return a->stamp == b->stamp ? strcmp(a->former, b->former) : a->stamp > b->stamp ? -1 : 1;
}

static bool survey_source(struct recovery *recovery, struct source *source, struct paths *unread,
                          struct text *why)
{
    CLEANUP_PATHS struct paths ids = {.count = 0};
    CLEANUP_PATHS struct paths postponed = {.count = 0};
    if (!series_list(&source->repository, &ids, why))
        return false;
    for (size_t i = 0; i < ids.count; i++) {
        if (series_is_id(ids.each[i]))
            add_series(recovery, source, ids.each[i], &postponed, unread);
    }
    for (size_t i = 0; i < postponed.count; i++)
        add_series(recovery, source, postponed.each[i], NULL, unread);
    return true;
}

static bool is_series_of(const char *series, const struct lost_vm *vm)
{
    size_t length = strcspn(series + PLACE_ID_BYTES, "-");
    return length == strlen(vm->id.first) &&
           strncmp(series + PLACE_ID_BYTES, vm->id.first, length) == 0;
}

static void find_obstacle(struct lost_vm *vm, const struct paths *unread)
{
    const struct lost_backup *best = vm->backups;
    TEXT(obstacle, SERIES_WHY_BYTES);
    if (vm->has_wrong_dates)
        text_add(&obstacle, "a clock was wrong, so it is not known which of its backups are from "
                            "before that time; use --as-of, or `lunvm catalog restore`");
    for (size_t i = 0; i < unread->count && obstacle.length == 0; i++) {
        if (is_series_of(unread->each[i], vm))
            text_add(&obstacle, "its series %s cannot be read, and may have a newer backup",
                     unread->each[i]);
    }
    for (const struct lost_backup *other = best;
         !best->is_own && other < best + vm->count && obstacle.length == 0; other++) {
        if (strncmp(other->series, best->series, PLACE_ID_BYTES) == 0 &&
            strcmp(other->series, best->series) != 0)
            text_add(&obstacle,
                     "two clusters have backed it up, last as %s and %s, and no settings tell "
                     "them apart; choose one with `lunvm catalog restore`",
                     best->id, other->id);
    }
    layout_string_set(&vm->obstacle, obstacle.length > 0 ? obstacle.bytes : NULL);
}

// A series that the manifest lacks matters only if it has the VM's newest backup.
static bool find_own_series(const struct recovery *recovery, struct lost_vm *vm, struct text *why)
{
    uint64_t own_stamp = 0;
    for (size_t i = 0; i < vm->count; i++)
        own_stamp = MAX(own_stamp, vm->backups[i].is_own ? vm->backups[i].stamp : 0);
    for (struct lost_backup *last = vm->backups; own_stamp != 0 && last < vm->backups + vm->count;
         last++) {
        bool has_made = false;
        bool is_last = last + 1 == vm->backups + vm->count || last[1].index <= last->index;
        if (is_last && last->stamp > own_stamp &&
            !recovery_has_made(recovery, last, &has_made, why))
            return false;
        for (size_t i = 0; has_made && i <= last->index; i++)
            (last - i)->is_own = true;
    }
    return true;
}

static bool survey(struct recovery *recovery, struct text *why)
{
    CLEANUP_PATHS struct paths unread = {.count = 0};
    recovery->vms = memory_new(sizeof(*recovery->vms));
    for (struct source *source = recovery->sources; source != NULL; source = source->next) {
        if (source->problem == NULL && !survey_source(recovery, source, &unread, why))
            return false;
    }
    for (struct lost_vm *vm = recovery->vms; vm < recovery->vms + recovery->count; vm++) {
        for (size_t i = 0; i < vm->count; i++)
            vm->backups[i].is_partial &= vm->has_whole_series;
        if (!recovery->is_exact && !find_own_series(recovery, vm, why))
            return false;
        qsort(vm->backups, vm->count, sizeof(*vm->backups), best_first);
        find_obstacle(vm, &unread);
    }
    qsort(recovery->vms, recovery->count, sizeof(*recovery->vms), newest_first);
    if (recovery->count > 0 || recovery->manifest.settings != NULL)
        return true;
    text_fail(why, CODE_NO_BACKUP, "%s has no backups%s", recovery->sources->repository.place.path,
              recovery->wish->before != 0 ? " from before that time" : "");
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
            if (vm->backups[j].stamp > recovery->generation.stamp &&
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
    char library[PATH_MAX];
    vm->is_library = library_is_stand_in(vm->former, library);
    if (vm->is_library)
        text_copy(vm->former, sizeof(vm->former), library);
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

// A user may have deleted it. But restic also leaves out a snapshot that it cannot read just now.
static void report_missing(struct recovery *recovery, const struct source *source,
                           const struct manifest_series *listed)
{
    struct lost_vm *vm = recovery_find_vm(recovery, listed->vm_id);
    const char *place = source->repository.place.name;
    if (vm == NULL || !vm->is_wanted || vm->exists || listed->newest[0] == '\0')
        return;
    for (const struct lost_backup *backup = vm->backups; backup < vm->backups + vm->count;
         backup++) {
        if (strcmp(backup->id, listed->newest) >= 0) // an ID begins with its time
            return;
    }
    TEXT(sentence, SERIES_WHY_BYTES);
    text_add(&sentence, "%s does not list its newer backup %s", place, listed->newest);
    if (source->repository.type != &restic_repository || recovery->wish->before != 0) {
        recovery_tell(recovery->wish->place.warn, "%s: %s", vm->former, sentence.bytes);
        return;
    }
    text_add(&sentence, "; if that is gone for good, use --before");
    layout_string_set(&vm->obstacle, sentence.bytes);
}

static bool had_backups(const struct recovery *recovery, const char *vm_id)
{
    for (const struct source *source = recovery->sources; source != NULL; source = source->next) {
        for (size_t i = 0; i < source->manifest.series.count; i++) {
            if (strcmp(manifest_series_at(&source->manifest, i)->vm_id, vm_id) == 0)
                return true;
        }
    }
    return false;
}

static void report_without_backup(struct recovery *recovery, const struct candidates *present)
{
    const struct manifest *manifest = &recovery->manifest;
    for (const struct source *source = recovery->sources; source != NULL; source = source->next) {
        for (size_t i = 0; i < source->manifest.series.count; i++)
            report_missing(recovery, source, manifest_series_at(&source->manifest, i));
    }
    for (size_t i = 0; i < manifest->vms.count && recovery->wish->vms.count == 0; i++) {
        const struct job_vm *vm = job_vm_at(&manifest->vms, i);
        if (recovery_find_vm(recovery, vm->id) != NULL || selection_find(present, vm->id) != NULL ||
            ledger_has(recovery, "vm", vm->id))
            continue;
        bool is_lost = had_backups(recovery, vm->id);
        recovery->failed_count += is_lost;
        recovery_tell(recovery->wish->place.warn, "%s has no backup%s", vm->directory,
                      is_lost ? " of that time any more" : " in these places");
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

// VMs name its files by their paths, so it has no other name. A new cluster may have an empty one.
static void choose_library(const struct recovery *recovery, struct lost_vm *vm)
{
    if (!recovery->wish->is_dry_run)
        (void)rmdir(vm->directory);
    vm->is_wanted = !is_taken(recovery, vm);
    if (!vm->is_wanted)
        recovery_tell(recovery->wish->place.say,
                      "left out the library's backup %s, because %s is taken; `lunvm catalog "
                      "restore` puts it elsewhere",
                      vm->backups->id, vm->directory);
}

static bool choose_directory(const struct recovery *recovery, struct lost_vm *vm, struct text *why)
{
    TEXT(other, PATH_MAX);
    if (!recovery_map(recovery, vm->former, vm->directory, why))
        return false;
    if (vm->is_library)
        choose_library(recovery, vm);
    if (vm->is_library || !is_taken(recovery, vm))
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
    for (struct lost_vm *vm = recovery->vms; vm < recovery->vms + recovery->count; vm++) {
        const struct candidate *found = find_present(&present, &vm->id);
        vm->exists = found != NULL;
        if (found != NULL) {
            text_copy(vm->directory, sizeof(vm->directory), found->directory);
        } else if (vm->is_wanted && ledger_has(recovery, "vm", vm->id.text) &&
                   !paths_have(&recovery->wish->vms, vm->id.text)) {
            vm->is_wanted = false;
            recovery_tell(recovery->wish->place.say,
                          "left out %s: it was %s; --vm %s restores it again", vm->former,
                          vm->is_library ? "restored before" : "deleted after its recovery",
                          vm->id.text);
        } else if (vm->is_postponed) {
            recovery_tell(recovery->wish->place.say, "left out %s (%s): --vm does not name it",
                          vm->former, vm->id.text);
        } else if (vm->is_wanted && !choose_directory(recovery, vm, why)) {
            return false;
        }
    }
    report_without_backup(recovery, &present);
    return true;
}
