// SPDX-License-Identifier: Apache-2.0
// Reading the backups of a series. Whatever reads one records the damage that it finds (rule 119).
#include <fcntl.h>
#include <string.h>

#include "base/cleanup.h"
#include "base/host/clock.h"
#include "base/host/draft.h"
#include "base/host/path_beneath.h"
#include "base/json.h"
#include "base/text.h"
#include "hypervisor/manage/backup/series.h"
#include "hypervisor/storage/restoring/backup_chain.h"

#define DAMAGED "its data is damaged"

// --- damage --------------------------------------------------------------------------------------

static void set_problem(struct series *series, struct json_object *backup, const char *problem)
{
    if (*json_text(backup, "problem") != '\0')
        return;
    series->damaged_count++;
    json_add_flag(series->catalog, "doubted", true);
    json_add_text(backup, "problem", *problem != '\0' ? problem : DAMAGED);
}

// On a full share the file stays empty, and still counts.
static void write_mark(int folder, const char *backup, const char *problem)
{
    CLEANUP_CLOSE int file = path_beneath_open(folder, series_file(backup, SERIES_DAMAGE).name,
                                               O_WRONLY | O_CREAT | O_EXCL, 0600);
    if (file >= 0 && draft_write(file, problem, strlen(problem)) == 0)
        fsync(file);
}

// Any series can share the data, and the damaged backup may be deleted before the next run.
static void doubt_all(const struct json_folder *catalogs)
{
    CLEANUP_PATHS struct paths names = {.count = 0};
    TEXT(ignored, 1); // the reader reports the damage in any case
    json_folder_list(catalogs, &names, &ignored);
    for (size_t i = 0; i < names.count; i++) {
        TEXT(path, PATH_MAX);
        if (!series_is_id(names.each[i]))
            continue;
        text_add(&path, "%s/" SERIES_DOUBT, names.each[i]);
        CLEANUP_CLOSE int file =
            path_beneath_open(catalogs->descriptor, path.bytes, O_WRONLY | O_CREAT, 0600);
        if (file >= 0)
            fsync(file);
    }
}

// A job that keeps failing must not make the others read everything at each run.
void series_record_damage(struct series *series, size_t index, const char *problem)
{
    TEXT(ignored, 1); // the reader reports the damage in any case
    bool is_known = series->lock >= 0 && json_flag(series->catalog, "doubted");
    set_problem(series, series_at(series, index), problem);
    if (series_make_folder(series, &ignored))
        write_mark(series->folder.descriptor, json_text(series_at(series, index), "id"), problem);
    if (!series->repository->type->has_chains && !is_known)
        doubt_all(&series->repository->folder);
}

void series_record_damage_of_file(const char *path, const char *problem)
{
    char name[NAME_MAX + 1];
    CLEANUP_CLOSE int folder = path_named_parent(path, name);
    char *ending = folder >= 0 ? strchr(name, '.') : NULL;
    if (ending == NULL || strcmp(ending, SERIES_STREAM) != 0 ||
        faccessat(folder, "../" PLACE_MARK, F_OK, 0) != 0)
        return;
    *ending = '\0';
    if (series_is_backup_id(name))
        write_mark(folder, name, problem);
}

// restic's list lacks what it could not read at that moment. Its snapshots are named by their
// contents, so one that is listed again is unchanged.
static void note_presence(struct json_object *backup, bool is_listed)
{
    if (!is_listed && *json_text(backup, "problem") == '\0')
        json_add_flag(backup, "absent", true);
    if (is_listed && json_flag(backup, "absent")) {
        json_object_object_del(backup, "absent");
        json_add_text(backup, "problem", NULL);
    }
}

void series_check(struct series *series)
{
    if (faccessat(series->folder.descriptor, SERIES_DOUBT, F_OK, 0) == 0)
        json_add_flag(series->catalog, "doubted", true);
    for (size_t i = 0; i < series_count(series); i++) {
        struct json_object *backup = series_at(series, i);
        const char *problem = series->repository->type->glance(series, backup);
        CLEANUP_CLOSE int mark = path_beneath_open(
            series->folder.descriptor, series_file(json_text(backup, "id"), SERIES_DAMAGE).name,
            O_RDONLY, 0);
        CLEANUP_FREE char *found = mark >= 0 ? child_read(mark, SERIES_WHY_BYTES, NULL) : NULL;
        if (!series->repository->type->has_chains)
            note_presence(backup, problem == NULL);
        if (problem != NULL || found != NULL)
            set_problem(series, backup, problem ?: found);
    }
}

// --- reading -------------------------------------------------------------------------------------

static void note_good(const struct series *series, struct json_object *backup)
{
    json_add_text(backup, "problem", NULL);
    json_add_number(backup, "verified", clock_now_s(CLOCK_REALTIME));
    unlinkat(series->folder.descriptor, series_file(json_text(backup, "id"), SERIES_DAMAGE).name,
             0);
}

static bool read_range(struct series *series, size_t first, size_t last, bool only_new,
                       struct backup_target *target)
{
    for (size_t i = first; i <= last; i++) {
        bool is_damaged = false;
        bool is_read = series->repository->type->read(series, i, only_new, target, &is_damaged);
        if (is_damaged)
            series_record_damage(series, i, target->why->bytes);
        if (!is_read || (i == last && !backup_target_finish(target)))
            return false;
        if (!target->salvages)
            note_good(series, series_at(series, i));
    }
    return true;
}

bool series_restore(struct series *series, size_t index, struct backup_target *target)
{
    struct json_object *backup = series_at(series, index);
    TEXT(warning, SERIES_WHY_BYTES);
    if (!read_range(series, series_chain_start(series, index), index, false, target))
        return false;
    text_add(&warning, "the restored VM lacks what the job has excluded: %s",
             json_text(backup, "excluded"));
    if (*json_text(backup, "excluded") != '\0')
        paths_add(&target->warnings, warning.bytes);
    else
        backup_chain_mark(target, json_text(backup, "snapshot"));
    return true;
}

bool series_verify(struct series *series, size_t index, bool only_new, struct text *why)
{
    CLEANUP_TARGET struct backup_target nothing = {.why = why};
    return backup_target_open(&nothing, NULL) &&
           read_range(series, index, index, only_new, &nothing);
}
