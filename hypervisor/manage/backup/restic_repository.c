// SPDX-License-Identifier: Apache-2.0
// Backups as snapshots of restic. Each start of restic costs a key derivation, so its snapshots are
// listed once. That list stays true, because this cluster deletes none while a user has the lock.
#include <fcntl.h>
#include <sys/stat.h>

#include "base/cleanup.h"
#include "base/host/clock.h"
#include "base/host/path_beneath.h"
#include "base/json.h"
#include "base/memory.h"
#include "fs/protocol/run_lock.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/manage/backup/series.h"
#include "hypervisor/storage/restic/restic_reader.h"
#include "hypervisor/storage/restic/restic_snapshots.h"
#include "hypervisor/store/record_file.h"

#define LOCK    "lock" // its modification time is that of the last pruning
#define MISSING "the repository does not have its snapshot"

enum { PRUNE_AFTER_S = 20 * 3600 };

// --- the list ------------------------------------------------------------------------------------

static void enter(struct repository *repository, struct json_object *about)
{
    const char *series = json_text(about, "series"), *id = json_text(about, "id");
    if (series_is_id(series) && series_is_backup_id(id))
        json_object_object_add(json_object_object_get(repository->series, series)
                                   ?: json_add_object(repository->series, series),
                               id, json_object_get(about));
}

static bool list(struct repository *repository, struct text *why)
{
    CLEANUP_JSON struct json_object *all = restic_snapshots_list(&repository->restic, why);
    if (all == NULL)
        return false;
    json_object_put(repository->listed);
    repository->listed = json_object_get(all);
    json_object_put(repository->series);
    repository->series = json_object_new_object();
    for (size_t i = 0; i < json_length(all); i++)
        enter(repository, json_at(all, i));
    return true;
}

static bool set_lock(const struct repository *repository, int command, short type)
{
    return TEMP_FAILURE_RETRY(fcntl(repository->lock, command, &(struct flock){.l_type = type})) ==
           0;
}

static bool hold_directory(struct restic *restic, struct text *why)
{
    if (restic_backend_of(restic->address) != RESTIC_DIRECTORY)
        return true;
    int directory = path_named_open(restic->address, O_RDONLY | O_DIRECTORY, 0);
    if (directory < 0)
        text_fail(why, CODE_PLACE, "%s: %s", restic->address, path_beneath_error_text(-errno));
    else
        restic->directory = directory;
    return directory >= 0;
}

static void identify_volume(struct repository *repository)
{
    struct text text;
    uint8_t uuid[16];
    text_init(&text, repository->volume_uuid, sizeof(repository->volume_uuid));
    if (run_lock_find(repository->place.volume, uuid))
        text_add_uuid(&text, uuid);
}

bool restic_repository_open(struct repository *repository, enum repository_use use,
                            struct text *why)
{
    struct json_folder *folder = &repository->folder;
    TEXT(below, NAME_MAX);
    text_add(&below, "catalogs/%s", repository->place.id);
    if (!json_folder_open_private(folder, repository->place.volume, below.bytes,
                                  use == REPOSITORY_USE, why))
        return false;
    if (use == REPOSITORY_USE) {
        repository->lock = path_beneath_open(folder->descriptor, LOCK, O_RDWR | O_CREAT, 0600);
        if (repository->lock < 0 || !set_lock(repository, F_OFD_SETLKW, F_RDLCK))
            return json_folder_fail(folder, LOCK, why);
    }
    identify_volume(repository);
    return list(repository, why) && hold_directory(&repository->restic, why);
}

static void add_names(struct json_object *object, struct paths *names)
{
    if (object == NULL)
        return;
    json_object_object_foreach(object, name, value)
    {
        if (value != NULL && !paths_have(names, name))
            paths_add(names, name);
    }
}

static struct json_object *backups_of(const struct series *series)
{
    return json_object_object_get(series->repository->series, series->id);
}

const char *restic_repository_find(const struct series *series, const char *backup)
{
    return json_string(json_object_object_get(backups_of(series), backup), "restic_id");
}

static bool list_series(const struct repository *repository, struct paths *ids, struct text *why)
{
    (void)why;
    add_names(repository->series, ids);
    return true;
}

static bool list_backups(const struct series *series, struct paths *ids, struct text *why)
{
    (void)why;
    add_names(backups_of(series), ids);
    return true;
}

static struct json_object *describe(const struct series *series, const char *id, struct text *why)
{
    (void)why; // it has been listed or written
    return json_object_get(json_object_object_get(backups_of(series), id));
}

static const char *glance(const struct series *series, struct json_object *backup)
{
    return restic_repository_find(series, json_text(backup, "id")) == NULL ? MISSING : NULL;
}

// --- writing and reading -------------------------------------------------------------------------

// Only the newest backup can be a base. Without its times, all bands are read.
static void keep_times(const struct series *series, const struct bands *bands, const char *id,
                       const char *base)
{
    CLEANUP_JSON struct json_object *times = bands_describe(bands, BANDS_TIMES);
    CLEANUP_PATHS struct paths older = {.count = 0};
    TEXT(ignored, 1); // old times that stay only take space
    series_list_files(&series->folder, SERIES_TIMES, &older, &ignored);
    for (size_t i = 0; i < older.count; i++) {
        if (strcmp(older.each[i], base) != 0)
            json_folder_remove(&series->folder, series_file(older.each[i], SERIES_TIMES).name,
                               &ignored);
    }
    record_write(series->folder.descriptor, series_file(id, SERIES_TIMES).name, times);
}

// The parent is the backup that was made of the base, never one that restic has chosen (rule 118).
static bool write_backup(const struct series *series, const struct backup_order *order,
                         struct text *why)
{
    struct repository *repository = series->repository;
    const char *base = order->base != NULL ? json_text(series_newest(series), "id") : "";
    const char *parent = restic_repository_find(series, base);
    CLEANUP_JSON struct json_object *times =
        parent != NULL
            ? record_read(series->folder.descriptor, series_file(base, SERIES_TIMES).name)
            : NULL;
    CLEANUP_FREE struct vm *vm = memory_new(sizeof(*vm));
    CLEANUP_CONTENTS struct backup_contents contents = {
        .vm = vm, .snapshot = order->snapshot, .since = order->base, .excluded = order->excluded};
    CLEANUP_BANDS struct bands bands = {.count = 0};
    if (!vm_load(vm, order->directory, why))
        return false;
    bool is_planned =
        backup_contents_open(&contents, why) && bands_plan(&bands, &contents, times, why);
    vm_unload(vm);
    if (!is_planned)
        return false;
    if (!restic_snapshots_add(&repository->restic, &bands, parent, order->about, why)) {
        restic_snapshots_unlock(&repository->restic); // for the next attempt
        return false;
    }
    enter(repository, order->about);
    keep_times(series, &bands, json_text(order->about, "id"), base);
    json_object_put(repository->written);
    repository->written = bands_describe(&bands, BANDS_CHANGED);
    return true;
}

// A host without our cache can restore nothing if one file of the index is damaged. The index is
// large and the same for all VMs, so a run fetches it once.
static bool read_backup(const struct series *series, size_t index, bool only_new,
                        struct backup_target *target, bool *is_damaged)
{
    struct repository *repository = series->repository;
    bool uses_cache = only_new ? repository->has_read_index : target->directory != NULL;
    const char *restic_id =
        restic_repository_find(series, json_text(series_at(series, index), "id"));
    CLEANUP_READER struct restic_reader reader = {.restic = &repository->restic};
    if (restic_id == NULL)
        text_fail(target->why, CODE_NO_BACKUP, MISSING);
    bool is_done =
        restic_id != NULL &&
        (restic_reader_open(&reader, restic_id, uses_cache, target->why) ||
         restic_reader_salvage_manifest(&reader, target)) &&
        restic_reader_restore(&reader, only_new ? repository->written : reader.manifest, target);
    repository->has_read_index |= is_done && !uses_cache;
    *is_damaged = restic_reader_has_found_damage(&reader);
    return is_done;
}

// --- deleting ------------------------------------------------------------------------------------

// Adds the series that discard backups, and the snapshots of those backups.
static bool find_discarded(struct repository *repository, struct paths *ids,
                           struct paths *restic_ids, struct text *why)
{
    CLEANUP_PATHS struct paths all = {.count = 0};
    bool is_done = series_list(repository, &all, why);
    for (size_t i = 0; is_done && i < all.count; i++) {
        SERIES(series);
        if (!series_open(&series, repository, all.each[i], false, why))
            return false;
        unsigned count = json_count(series.catalog, "discard");
        if (count == 0)
            continue;
        if (ids->count == 0) // a failed backup may have left a snapshot since
            is_done = list(repository, why);
        paths_add(ids, all.each[i]);
        for (unsigned j = 0; j < count; j++) {
            const char *found = restic_repository_find(
                &series, json_object_get_string(json_element(series.catalog, "discard", j)));
            if (found != NULL)
                paths_add(restic_ids, found);
        }
    }
    return is_done;
}

static bool strike_off(struct repository *repository, const char *id, struct text *why)
{
    SERIES(series);
    if (!series_open(&series, repository, id, false, why) || !series_lock(&series, true, why))
        return false;
    for (unsigned i = 0; backups_of(&series) != NULL && i < json_count(series.catalog, "discard");
         i++)
        json_object_object_del(backups_of(&series),
                               json_object_get_string(json_element(series.catalog, "discard", i)));
    return series_remove_discarded(&series, why) &&
           (series_count(&series) > 0 ? series_save(&series, why) : series_remove(&series, why));
}

// What an interrupted backup has uploaded serves its next attempt, so that alone is no reason to
// prune.
static bool sweep_alone(struct repository *repository, enum repository_sweep when, struct text *why)
{
    CLEANUP_PATHS struct paths ids = {.count = 0};
    CLEANUP_PATHS struct paths restic_ids = {.count = 0};
    struct stat lock;
    bool is_done = find_discarded(repository, &ids, &restic_ids, why) &&
                   restic_snapshots_forget(&repository->restic, &restic_ids, why);
    for (size_t i = 0; is_done && i < ids.count; i++)
        is_done = strike_off(repository, ids.each[i], why);
    bool is_due = when != SWEEP_IF_DUE || fstat(repository->lock, &lock) != 0 ||
                  clock_now_s(CLOCK_REALTIME) - (uint64_t)lock.st_mtime > PRUNE_AFTER_S;
    if (!is_done || !is_due || (restic_ids.count == 0 && when != SWEEP_ALWAYS))
        return is_done;
    return restic_snapshots_prune(&repository->restic, why) &&
           (futimens(repository->lock, NULL) == 0 ||
            json_folder_fail(&repository->folder, LOCK, why));
}

// With the exclusive lock no backup is under way, so all that is discarded may go.
static bool sweep(struct repository *repository, enum repository_sweep when, struct text *why)
{
    bool is_alone = set_lock(repository, F_OFD_SETLK, F_WRLCK);
    if (!is_alone && when == SWEEP_ALWAYS)
        text_fail(why, CODE_BUSY,
                  "%s is in use; the next job that has it to itself frees the space",
                  repository->place.name);
    if (!is_alone)
        return when != SWEEP_ALWAYS;
    bool is_done = sweep_alone(repository, when, why);
    set_lock(repository, F_OFD_SETLKW, F_RDLCK);
    return is_done;
}

bool restic_repository_forget(struct repository *repository, const struct paths *restic_ids,
                              struct text *why)
{
    if (!set_lock(repository, F_OFD_SETLK, F_WRLCK))
        return true;
    bool is_done = restic_snapshots_forget(&repository->restic, restic_ids, why);
    set_lock(repository, F_OFD_SETLKW, F_RDLCK);
    return is_done;
}

const struct repository_type restic_repository = {
    .list_series = list_series,
    .list_backups = list_backups,
    .describe = describe,
    .glance = glance,
    .write = write_backup,
    .read = read_backup,
    .sweep = sweep,
};
