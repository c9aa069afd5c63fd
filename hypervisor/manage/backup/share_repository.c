// SPDX-License-Identifier: Apache-2.0
// Backups as the streams of storage/backup.h, in the directories of their series.
#include <fcntl.h>
#include <string.h>
#include <sys/stat.h>

#include "base/cleanup.h"
#include "base/host/path_beneath.h"
#include "base/json.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/errors/failure.h"
#include "hypervisor/manage/backup/series.h"
#include "hypervisor/operations/snapshots/backup.h"
#include "hypervisor/operations/subcommand.h"
#include "hypervisor/storage/restoring/backup_chain.h"
#include "hypervisor/storage/restoring/backup_salvage.h"

static bool list_backups(const struct series *series, struct paths *ids, struct text *why)
{
    const struct json_folder *share = &series->repository->folder;
    JSON_FOLDER(streams);
    if (!series->repository->keeps_catalogs_apart)
        return series_list_files(&series->folder, SERIES_STREAM, ids, why);
    return (faccessat(share->descriptor, series->id, F_OK, 0) != 0 && errno == ENOENT) ||
           (json_folder_open(&streams, share, series->id, false, why) &&
            series_list_files(&streams, SERIES_STREAM, ids, why));
}

// The name of a series begins with its job's ID, so others' directories are not entered.
static bool list_series(const struct repository *repository, struct paths *ids, struct text *why)
{
    CLEANUP_PATHS struct paths names = {.count = 0};
    bool is_listed = json_folder_list(&repository->folder, &names, why);
    for (size_t i = 0; i < names.count; i++) {
        CLEANUP_PATHS struct paths backups = {.count = 0};
        JSON_FOLDER(folder);
        TEXT(ignored, 1); // whoever opens the series gets the error
        if (!series_is_id(names.each[i]) || paths_have(ids, names.each[i]))
            continue;
        if (!json_folder_open(&folder, &repository->folder, names.each[i], false, &ignored) ||
            !series_list_files(&folder, SERIES_STREAM, &backups, &ignored) || backups.count > 0)
            paths_add(ids, names.each[i]);
    }
    return is_listed;
}

static struct json_object *describe(const struct series *series, const char *id, struct text *why)
{
    struct backup_input input;
    struct json_object *about = NULL;
    TEXT(path, PATH_MAX);
    series_add_path(series, id, &path);
    if (backup_input_open(&input, path.bytes, why)) {
        about = json_object_is_type(input.about, json_type_object) ? json_object_get(input.about)
                                                                   : json_object_new_object();
        json_add_number(about, "bytes", input.total_bytes);
        json_add_text(about, "snapshot", input.snapshot);
        json_add_text(about, "since", input.since);
    }
    backup_input_close(&input);
    return about;
}

// Another error, such as ESTALE, says nothing about the file, and would stay in the catalog.
static const char *glance(const struct series *series, struct json_object *backup)
{
    struct stat status;
    TEXT(below, PATH_MAX);
    text_add(&below, "%s/%s" SERIES_STREAM, series->id, json_text(backup, "id"));
    if (fstatat(series->repository->folder.descriptor, below.bytes, &status, AT_SYMLINK_NOFOLLOW) !=
        0)
        return errno == ENOENT ? "the file is missing" : NULL;
    return (uint64_t)status.st_size != json_number(backup, "bytes")
               ? "the file does not have the size that was written"
               : NULL;
}

static bool create(struct vm *vm, void *wish, const struct remarks *remarks, struct text *why)
{
    return backup_create(vm, wish, remarks, why) || failure_or(why, CODE_BACKUP);
}

static bool write_backup(const struct series *series, const struct backup_order *order,
                         struct text *why)
{
    JSON_FOLDER(streams);
    TEXT(path, PATH_MAX);
    if (!json_folder_open(&streams, &series->repository->folder, series->id, true, why))
        return false;
    series_add_path(series, json_text(order->about, "id"), &path);
    struct backup_wish wish = {
        .snapshot = order->snapshot,
        .since = order->base,
        .excluded = order->excluded,
        .about = json_object_to_json_string_ext(order->about, JSON_C_TO_STRING_NOSLASHESCAPE),
        .compresses = order->compresses,
        .path = path.bytes};
    return subcommand_run(
        &(struct subcommand){"backup", order->vm_id, order->snapshot, create, .context = &wish},
        why);
}

// --- reading -------------------------------------------------------------------------------------

static bool follows(const struct series *series, size_t index, const struct backup_input *input)
{
    bool is_first = index == 0 || json_flag(series_at(series, index), "full");
    return backup_input_follows(
        input, is_first ? "" : json_text(series_at(series, index - 1), "snapshot"));
}

static bool is_described(const struct series *series, size_t index,
                         const struct backup_input *input)
{
    return strcmp(input->snapshot, json_text(series_at(series, index), "snapshot")) == 0;
}

// A share that has gone gives the same errors as a file that is missing or has a bad sector.
static bool is_outage(const struct series *series, int error)
{
    JSON_FOLDER(place);
    TEXT(ignored, 1); // the reader has its own error
    return error != 0 && ((error != ENOENT && error != EIO && error != EISDIR && error != ELOOP) ||
                          !place_open_directory(series->repository->folder.path, &place, &ignored));
}

// Where backups are missing before it, anything may have changed.
static bool salvage(const struct series *series, size_t index, const char *path,
                    struct backup_target *target, bool *is_damaged)
{
    struct backup_input input;
    struct json_object *backup = series_at(series, index);
    TEXT(ignored, 1); // the salvage does without the first section
    bool is_open = backup_input_open(&input, path, &ignored);
    bool is_other = is_open && !is_described(series, index, &input);
    bool has_gap =
        is_open ? !follows(series, index, &input) : json_string(backup, "snapshot") == NULL;
    int error = is_open ? 0 : input.stream.error;
    backup_input_close(&input);
    CLEANUP_CLOSE int file = is_other ? -1 : path_named_open(path, O_RDONLY, 0);
    if (is_outage(series, error) || (!is_other && file < 0 && is_outage(series, errno))) {
        text_fail(target->why, CODE_PLACE, "%s does not answer, which is no damage; try again",
                  series->repository->folder.path);
        return false;
    }
    return (!has_gap || backup_target_end_backup(target, false)) &&
           backup_salvage(file, target, is_damaged);
}

static bool read_backup(const struct series *series, size_t index, bool only_new,
                        struct backup_target *target, bool *is_damaged)
{
    struct backup_input input;
    TEXT(path, PATH_MAX);
    (void)only_new;
    series_add_path(series, json_text(series_at(series, index), "id"), &path);
    if (target->salvages)
        return salvage(series, index, path.bytes, target, is_damaged);
    bool is_good = backup_input_open(&input, path.bytes, target->why);
    if (is_good) // the storage is to be read, not this host's cache
        (void)posix_fadvise(input.stream.file, 0, 0, POSIX_FADV_DONTNEED);
    is_good =
        is_good &&
        (is_described(series, index, &input) ||
         section_stream_fail(&input.stream, "it is not the backup that the catalog describes")) &&
        (follows(series, index, &input) || section_stream_fail(&input.stream, SERIES_NO_BASE)) &&
        backup_input_restore(&input, target);
    *is_damaged =
        !is_good && backup_input_is_damaged(target) && !is_outage(series, input.stream.error);
    backup_input_close(&input);
    return is_good;
}

const struct repository_type share_repository = {
    .has_chains = true,
    .list_series = list_series,
    .list_backups = list_backups,
    .describe = describe,
    .glance = glance,
    .write = write_backup,
    .read = read_backup,
};
