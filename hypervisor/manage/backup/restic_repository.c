// SPDX-License-Identifier: Apache-2.0
// Backups as snapshots of restic. Each start of restic costs a key derivation, so its snapshots are
// listed once. That list stays true, because this cluster deletes none while a user has the lock.
#include <fcntl.h>
#include <poll.h>
#include <stdio.h>
#include <sys/stat.h>

#include "base/cleanup.h"
#include "base/crc32c.h"
#include "base/host/clock.h"
#include "base/host/path_beneath.h"
#include "base/json.h"
#include "base/memory.h"
#include "fs/protocol/run_lock.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/manage/backup/series.h"
#include "hypervisor/storage/restic/restic_locks.h"
#include "hypervisor/storage/restic/restic_reader.h"
#include "hypervisor/storage/restic/restic_snapshots.h"
#include "hypervisor/store/record_file.h"

// Its modification time is that of the last pruning, or 0 if one is owed.
#define LOCK    "lock"
#define MISSING "the repository does not have its snapshot"

enum { PRUNE_AFTER_S = 20 * 3600, LOCK_WAIT_S = 60, LOCK_PAUSE_MS = 2000, UNGROUP_S = 300 };

// --- the list ------------------------------------------------------------------------------------

// A snapshot of release 0.4.0 comes before its copy.
static void enter(struct repository *repository, struct json_object *about)
{
    const char *series = json_text(about, "series"), *id = json_text(about, "id");
    if (!series_is_id(series) || !series_is_backup_id(id))
        return;
    struct json_object *backups = json_object_object_get(repository->series, series)
                                      ?: json_add_object(repository->series, series);
    struct json_object *other = json_object_object_get(backups, id);
    if (!json_flag(other, "restic_grouped"))
        json_object_object_add(backups, id, json_object_get(about));
    if (other != NULL)
        json_add_flag(json_object_object_get(backups, id), "restic_copied", true);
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
    // All processes with this owner share LOCK, which therefore proves that none of them is alive.
    if (text.length > 0 && repository->lock >= 0)
        (void)snprintf(repository->restic.owner, RESTIC_OWNER_BYTES, "lunvm-%08x",
                       crc32c(crc32c(0, uuid, sizeof(uuid)), repository->place.id,
                              strlen(repository->place.id)));
}

bool restic_repository_open(struct repository *repository, enum repository_use use,
                            struct text *why)
{
    struct json_folder *folder = &repository->folder;
    if (!repository_open_catalogs(repository, folder, use, why))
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

// It takes no space, which a full volume would not have.
static void owe_pruning(const struct repository *repository)
{
    futimens(repository->lock, (const struct timespec[]){{.tv_nsec = UTIME_OMIT}, {.tv_sec = 0}});
}

static bool prune(struct repository *repository, struct text *why)
{
    owe_pruning(repository);
    return restic_snapshots_prune(&repository->restic, why) &&
           (futimens(repository->lock, NULL) == 0 ||
            json_folder_fail(&repository->folder, LOCK, why));
}

// What an interrupted backup has uploaded serves its next attempt. But that of a backup that does
// not fit takes the space of all others.
static void free_leftovers(struct repository *repository, struct text *why)
{
    TEXT(problem, SERIES_WHY_BYTES);
    if (repository->place.append_only)
        return;
    owe_pruning(repository);
    if (!set_lock(repository, F_OFD_SETLK, F_WRLCK))
        return;
    if (!prune(repository, &problem))
        text_add(why, "; its data still takes space: %s", problem.bytes);
    set_lock(repository, F_OFD_SETLKW, F_RDLCK);
}

// Another user of the repository may be pruning it. All VMs of a run share one time limit.
static bool add_when_unlocked(struct repository *repository, const struct bands *bands,
                              const char *parent, struct json_object *about, struct text *why)
{
    for (bool is_first = true;; is_first = false) {
        uint64_t begun_ms = clock_now_ms(CLOCK_MONOTONIC);
        if (restic_snapshots_add(&repository->restic, bands, parent, about, why))
            return true;
        if (why->code == CODE_VOLUME_FULL)
            free_leftovers(repository, why);
        if (why->code != CODE_BUSY)
            return false;
        if (repository->waited_ms / 1000 >= LOCK_WAIT_S) {
            text_add(why, "; if that process has died, run `restic unlock`");
            return false;
        }
        if (!is_first || !restic_locks_clear(&repository->restic, false))
            poll(NULL, 0, LOCK_PAUSE_MS);
        repository->waited_ms += clock_now_ms(CLOCK_MONOTONIC) - begun_ms;
        text_init(why, why->bytes, why->capacity);
    }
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
    if (!is_planned || !add_when_unlocked(repository, &bands, parent, order->about, why))
        return false;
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
    *is_damaged = reader.has_found_damage;
    return is_done;
}

// --- deleting ------------------------------------------------------------------------------------

// Adds the snapshots of discarded backups, and the series that will then be rid of theirs.
static bool find_discarded(struct repository *repository, struct paths *ids,
                           struct paths *restic_ids, struct text *why)
{
    CLEANUP_PATHS struct paths all = {.count = 0};
    bool is_done = series_list(repository, &all, why);
    for (size_t i = 0; is_done && i < all.count; i++) {
        SERIES(series);
        if (!series_open(&series, repository, all.each[i], false, why))
            return false;
        if (json_count(series.catalog, "discard") == 0)
            continue;
        if (ids->count == 0 &&
            restic_ids->count == 0) // a failed backup may have left a snapshot since
            is_done = list(repository, why);
        size_t known_count = restic_ids->count;
        for (size_t j = 0; j < json_length(repository->listed); j++) {
            struct json_object *about = json_at(repository->listed, j);
            if (strcmp(json_text(about, "series"), series.id) == 0 &&
                series_discards(&series, json_text(about, "id")))
                paths_add(restic_ids, json_text(about, "restic_id"));
        }
        if (!repository->place.append_only || restic_ids->count == known_count)
            paths_add(ids, all.each[i]);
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

// A killed backup is among the discarded ones. Its lock would keep others from pruning, also if we
// have nothing to delete.
static bool sweep_alone(struct repository *repository, enum repository_sweep when, struct text *why)
{
    CLEANUP_PATHS struct paths ids = {.count = 0};
    CLEANUP_PATHS struct paths restic_ids = {.count = 0};
    struct stat lock;
    bool deletes = !repository->place.append_only;
    bool is_done = find_discarded(repository, &ids, &restic_ids, why) &&
                   (!deletes || restic_snapshots_forget(&repository->restic, &restic_ids, why));
    // A dead host's lock can be removed only after 30 minutes, and would stop the server's expiry.
    if (!deletes || (ids.count > 0 && restic_ids.count == 0))
        restic_locks_clear(&repository->restic, true);
    for (size_t i = 0; is_done && i < ids.count; i++)
        is_done = strike_off(repository, ids.each[i], why);
    if (!is_done || !deletes)
        return is_done;
    if (fstat(repository->lock, &lock) != 0)
        return json_folder_fail(&repository->folder, LOCK, why);
    bool is_due = when != SWEEP_IF_DUE ||
                  clock_now_s(CLOCK_REALTIME) - (uint64_t)lock.st_mtime > PRUNE_AFTER_S;
    bool is_wanted = restic_ids.count > 0 || when == SWEEP_ALWAYS || lock.st_mtime == 0;
    return !is_due || !is_wanted || prune(repository, why);
}

// Release 0.4.0 gave all snapshots one host and path, of which a neighbour's `restic forget` keeps
// a few. Each gets a copy that is safe from that. The next run continues after the time limit.
static bool ungroup(struct repository *repository, struct text *why)
{
    uint64_t limit_s = clock_now_s(CLOCK_MONOTONIC) + UNGROUP_S;
    for (size_t i = json_length(repository->listed);
         i-- > 0 && clock_now_s(CLOCK_MONOTONIC) < limit_s;) {
        struct json_object *about = json_at(repository->listed, i);
        const char *series = json_text(about, "series"), *id = json_text(about, "id");
        struct tm utc = {.tm_year = 0};
        if (!json_flag(about, "restic_grouped") || json_flag(about, "restic_copied") ||
            json_object_object_get(json_object_object_get(repository->series, series), id) !=
                about ||
            faccessat(repository->folder.descriptor, series, F_OK, 0) != 0 ||
            strptime(id, "%Y%m%dT%H%M%SZ", &utc) == NULL)
            continue;
        if (!restic_snapshots_ungroup(&repository->restic, about, &utc, why))
            return false;
        json_add_flag(about, "restic_copied", true);
    }
    return true;
}

// With the exclusive lock no backup is under way, so all that is discarded may go.
static bool sweep_if_alone(struct repository *repository, enum repository_sweep when,
                           struct text *why)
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

static bool sweep(struct repository *repository, enum repository_sweep when, struct text *why)
{
    TEXT(problem, SERIES_WHY_BYTES);
    bool is_swept = sweep_if_alone(repository, when, why);
    if (when == SWEEP_ALWAYS || repository->place.append_only || ungroup(repository, &problem))
        return is_swept;
    if (is_swept)
        text_fail(why, problem.code, "cannot copy a snapshot of lunvm 0.4.0: %s", problem.bytes);
    return false;
}

bool restic_repository_forget(struct repository *repository, const struct paths *restic_ids,
                              struct text *why)
{
    if (repository->place.append_only || !set_lock(repository, F_OFD_SETLK, F_WRLCK))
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
