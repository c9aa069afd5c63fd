// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/manage/backup/series.h"

#include <fcntl.h>

#include "base/cleanup.h"
#include "base/json.h"
#include "base/memory.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/store/record_file.h"

#define DIGITS "0123456789abcdef"

enum { ID_LENGTH_MAX = 64 };

void series_close(struct series *series)
{
    json_folder_close(&series->folder);
    cleanup_close_descriptor(&series->lock);
    json_object_put(series->catalog);
    series->catalog = NULL;
    series->lock = -1;
}

static struct json_object *member(const struct series *series, const char *name)
{
    return json_object_object_get(series->catalog, name);
}

size_t series_count(const struct series *series)
{
    return json_length(member(series, "backups"));
}

struct json_object *series_at(const struct series *series, size_t index)
{
    return json_at(member(series, "backups"), index);
}

struct json_object *series_newest(const struct series *series)
{
    return series_at(series, series_count(series) - 1);
}

size_t series_index_of(const struct series *series, const char *backup)
{
    size_t index = 0, count = series_count(series);
    while (index < count && strcmp(json_text(series_at(series, index), "id"), backup) != 0)
        index++;
    return index;
}

size_t series_chain_start(const struct series *series, size_t index)
{
    CLEANUP_FREE struct retention_backup *all = series_summarize(series);
    return retention_chain_start(all, index);
}

size_t series_chain_end(const struct series *series, size_t index)
{
    do
        index++;
    while (index < series_count(series) && !json_flag(series_at(series, index), "full"));
    return index;
}

bool series_discards(const struct series *series, const char *backup)
{
    struct json_object *discard = member(series, "discard");
    for (size_t i = 0; i < json_length(discard); i++) {
        if (strcmp(json_object_get_string(json_at(discard, i)), backup) == 0)
            return true;
    }
    return false;
}

struct retention_backup *series_summarize(const struct series *series)
{
    size_t count = series_count(series);
    struct retention_backup *all = memory_new((count + 1) * sizeof(*all));
    for (size_t i = 0; i < count; i++) {
        struct json_object *backup = series_at(series, i);
        all[i] = (struct retention_backup){.is_full = json_flag(backup, "full"),
                                           .is_damaged = *json_text(backup, "problem") != '\0',
                                           .time = json_number(backup, "time")};
    }
    return all;
}

// --- names ---------------------------------------------------------------------------------------

bool series_is_id(const char *id)
{
    return strspn(id, DIGITS) == PLACE_ID_BYTES - 1 && id[PLACE_ID_BYTES - 1] == '-' &&
           strlen(id) <= NAME_MAX && id[strspn(id, DIGITS ".-")] == '\0';
}

bool series_is_backup_id(const char *id)
{
    return id != NULL && *id != '\0' && strlen(id) <= ID_LENGTH_MAX &&
           id[strspn(id, DIGITS "TZ-")] == '\0';
}

struct record_file series_file(const char *backup, const char *ending)
{
    struct record_file file;
    struct text name;
    text_init(&name, file.name, sizeof(file.name));
    text_add(&name, "%s%s", backup, ending);
    return file;
}

void series_add_path(const struct series *series, const char *backup, struct text *path)
{
    text_add(path, "%s/%s/%s" SERIES_STREAM, series->repository->folder.path, series->id, backup);
}

bool series_list_files(const struct json_folder *folder, const char *ending, struct paths *ids,
                       struct text *why)
{
    CLEANUP_PATHS struct paths names = {.count = 0};
    bool is_listed = folder->descriptor < 0 || json_folder_list(folder, &names, why);
    for (size_t i = 0; i < names.count; i++) {
        char *dot = strchr(names.each[i], '.');
        if (dot == NULL || strcmp(dot, ending) != 0)
            continue;
        *dot = '\0';
        if (series_is_backup_id(names.each[i]))
            paths_add(ids, names.each[i]);
    }
    return is_listed;
}

// --- opening -------------------------------------------------------------------------------------

static bool is_valid(const struct series *series)
{
    struct json_object *discard = member(series, "discard");
    bool is_good = json_object_is_type(member(series, "backups"), json_type_array) &&
                   json_object_is_type(discard, json_type_array);
    for (size_t i = 0; is_good && i < series_count(series); i++)
        is_good = series_is_backup_id(json_string(series_at(series, i), "id"));
    for (size_t i = 0; is_good && i < json_length(discard); i++)
        is_good = series_is_backup_id(json_object_get_string(json_at(discard, i)));
    return is_good;
}

static const struct json_folder *catalogs_of(const struct repository *repository)
{
    return repository->keeps_catalogs_apart ? &repository->catalogs : &repository->folder;
}

// A share that has become append-only has the catalog of that day, and the backups of release
// 0.3.0 are known by nothing else.
static struct json_object *read_catalog(const struct series *series)
{
    JSON_FOLDER(share);
    TEXT(ignored, 1); // listing the backups reports it
    errno = ENOENT;
    struct json_object *catalog = series->folder.descriptor >= 0
                                      ? record_read(series->folder.descriptor, SERIES_CATALOG)
                                      : NULL;
    if (catalog != NULL || errno != ENOENT || !series->repository->keeps_catalogs_apart)
        return catalog;
    if (json_folder_open(&share, &series->repository->folder, series->id, false, &ignored))
        catalog = record_read(share.descriptor, SERIES_CATALOG);
    errno = ENOENT;
    return catalog;
}

static bool load(struct series *series, struct text *why)
{
    json_object_put(series->catalog);
    series->found_count = series->damaged_count = 0;
    series->catalog = read_catalog(series);
    if (series->catalog == NULL && errno != ENOENT && errno != EBADMSG)
        return json_folder_fail(&series->folder, SERIES_CATALOG, why);
    if (!is_valid(series)) {
        json_object_put(series->catalog);
        series->catalog = json_folder_new_value();
        json_add_array(series->catalog, "backups");
        json_add_array(series->catalog, "discard");
    }
    return series_complete(series, why);
}

bool series_list(const struct repository *repository, struct paths *ids, struct text *why)
{
    const struct json_folder *place = catalogs_of(repository);
    CLEANUP_PATHS struct paths names = {.count = 0};
    bool is_listed = place->descriptor < 0 || json_folder_list(place, &names, why);
    for (size_t i = 0; i < names.count; i++) {
        TEXT(catalog, NAME_MAX + sizeof(SERIES_CATALOG) + 1);
        text_add(&catalog, "%s/" SERIES_CATALOG, names.each[i]);
        if (names.each[i][0] != '.' && faccessat(place->descriptor, catalog.bytes, F_OK, 0) == 0)
            paths_add(ids, names.each[i]);
    }
    return is_listed && repository->type->list_series(repository, ids, why);
}

bool series_open(struct series *series, struct repository *repository, const char *id, bool creates,
                 struct text *why)
{
    const struct json_folder *place = catalogs_of(repository);
    series_close(series);
    series->repository = repository;
    text_copy(series->id, sizeof(series->id), id);
    bool is_absent =
        !creates && (place->descriptor < 0 ||
                     (faccessat(place->descriptor, id, F_OK, 0) != 0 && errno == ENOENT));
    return (is_absent || json_folder_open(&series->folder, place, id, creates, why)) &&
           load(series, why);
}

bool series_open_all(struct series *series, struct repository *repository, const char *id,
                     struct text *why)
{
    return series_open(series, repository, id, false, why) && series_reveal(series, why);
}

bool series_make_folder(struct series *series, struct text *why)
{
    return series->folder.descriptor >= 0 ||
           json_folder_open(&series->folder, catalogs_of(series->repository), series->id, true,
                            why);
}

bool series_lock(struct series *series, bool waits, struct text *why)
{
    if (!series_make_folder(series, why))
        return false;
    series->lock = json_folder_lock(&series->folder, SERIES_LOCK, waits, why);
    if (series->lock == -EAGAIN)
        text_fail(why, CODE_BUSY, "a backup of %s is being made; try again later",
                  json_text(series->catalog, "vm"));
    return series->lock >= 0 && load(series, why);
}

bool series_find(struct series *series, struct repository *repository, const char *backup,
                 size_t *index, struct text *why)
{
    CLEANUP_PATHS struct paths ids = {.count = 0};
    if (!series_list(repository, &ids, why))
        return false;
    TEXT(problem, 2 * PATH_MAX);
    for (size_t i = 0; i < ids.count; i++) {
        TEXT(ignored, 1); // only the first failure is told, and only if no series has the backup
        if (series_open_all(series, repository, ids.each[i],
                            problem.length == 0 ? &problem : &ignored) &&
            (*index = series_index_of(series, backup)) < series_count(series))
            return true;
    }
    if (problem.length > 0)
        text_fail(why, problem.code, "the backup '%.80s' is in no series that can be read: %s",
                  backup, problem.bytes);
    else
        text_fail(why, CODE_NO_BACKUP, "%s has no backup '%.80s'; `lunvm catalog show` lists them",
                  repository->place.path, backup);
    return false;
}

// --- changing ------------------------------------------------------------------------------------

bool series_save(const struct series *series, struct text *why)
{
    return json_folder_save(&series->folder, SERIES_CATALOG, series->catalog, why);
}

// The catalog takes the doubt over, so that the file can tell of damage that is found meanwhile.
bool series_announce(struct series *series, const char *backup, struct text *why)
{
    json_append_text(member(series, "discard"), backup);
    return series_save(series, why) && (!json_flag(series->catalog, "doubted") ||
                                        json_folder_remove(&series->folder, SERIES_DOUBT, why));
}

void series_discard(struct series *series, size_t first, size_t count)
{
    for (size_t i = first + count; i-- > first;) { // an increment goes before its base
        const char *id = json_text(series_at(series, i), "id");
        json_append_text(member(series, "discard"), id);
        json_add_flag(member(series, "given_up") ?: json_add_object(series->catalog, "given_up"),
                      id, true);
    }
    if (count > 0)
        json_object_array_del_idx(member(series, "backups"), first, count);
}

// Without O_TMPFILE, a killed writer leaves .ID.backup.DIGITS.
static bool remove_files(const struct series *series, const struct paths *names, const char *backup,
                         struct text *why)
{
    static const char *const endings[] = {SERIES_STREAM, SERIES_TIMES, SERIES_DAMAGE};
    bool is_done = true;
    TEXT(draft, NAME_MAX + 1);
    text_add(&draft, ".%s.", backup);
    for (size_t i = 0; is_done && i < names->count; i++)
        is_done = strncmp(names->each[i], draft.bytes, draft.length) != 0 ||
                  json_folder_remove(&series->folder, names->each[i], why);
    for (size_t i = 0; is_done && i < sizeof(endings) / sizeof(endings[0]); i++)
        is_done = json_folder_remove(&series->folder, series_file(backup, endings[i]).name, why);
    return is_done;
}

bool series_remove_discarded(struct series *series, struct text *why)
{
    CLEANUP_PATHS struct paths names = {.count = 0};
    struct json_object *discard = member(series, "discard");
    bool is_done = json_folder_list(&series->folder, &names, why);
    for (size_t i = 0; is_done && i < json_length(discard); i++)
        is_done = remove_files(series, &names, json_object_get_string(json_at(discard, i)), why);
    if (is_done) {
        json_add_array(series->catalog, "discard");
        json_object_object_del(series->catalog, "given_up");
    }
    return is_done;
}

// On a full share the files have to go first. After a kill, they would then be reported as missing.
bool series_clean(struct series *series, struct text *why)
{
    TEXT(ignored, 1); // it is saved again
    if (series->repository->type->sweep != NULL || series->repository->place.append_only ||
        json_length(member(series, "discard")) == 0)
        return series_save(series, why);
    series_save(series, &ignored);
    return series_remove_discarded(series, why) && series_save(series, why);
}

// A directory with others' files stays.
bool series_remove(struct series *series, struct text *why)
{
    if (!json_folder_remove(&series->folder, SERIES_CATALOG, why) ||
        !json_folder_remove(&series->folder, SERIES_DOUBT, why) ||
        !json_folder_remove(&series->folder, SERIES_LOCK, why))
        return false;
    close(series->lock); // NFS keeps a name for an open file
    series->lock = -1;
    return rmdir(series->folder.path) == 0 || errno == ENOTEMPTY ||
           json_folder_fail(&series->folder, "", why);
}

bool series_delete(struct series *series, struct text *why)
{
    series_discard(series, 0, series_count(series));
    if (series->repository->type->sweep != NULL && json_length(member(series, "discard")) > 0)
        return series_save(series, why);
    return series_remove_discarded(series, why) && series_remove(series, why);
}

// The share's own are those of the day on which it became append-only.
bool series_return_catalogs(struct repository *repository, struct text *why)
{
    CLEANUP_PATHS struct paths ids = {.count = 0};
    bool is_done = series_list(repository, &ids, why);
    for (size_t i = 0; is_done && i < ids.count; i++) {
        SERIES(series);
        JSON_FOLDER(share);
        is_done = series_open(&series, repository, ids.each[i], false, why);
        if (!is_done || series.folder.descriptor < 0) // another cluster's
            continue;
        is_done = series_lock(&series, false, why) &&
                  json_folder_open(&share, &repository->folder, series.id, true, why) &&
                  json_folder_save(&share, SERIES_CATALOG, series.catalog, why) &&
                  json_folder_remove(&series.folder, SERIES_CATALOG, why);
    }
    return is_done;
}
