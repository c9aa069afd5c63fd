// SPDX-License-Identifier: Apache-2.0
// `lunvm catalog list`, `show`, `delete` and `undelete`. Given the path of a share, they need no
// volume.
#include <string.h>
#include <sys/statvfs.h>

#include "base/cleanup.h"
#include "base/cli/table.h"
#include "base/json.h"
#include "base/plural.h"
#include "fs/protocol/event_post.h"
#include "hypervisor/manage/backup/deletion.h"
#include "hypervisor/manage/backup/job_figures.h"
#include "hypervisor/manage/backup/job_list.h"
#include "hypervisor/manage/backup/series.h"
#include "hypervisor/tool/backup/backup_work.h"
#include "hypervisor/tool/tool.h"

// --- list ----------------------------------------------------------------------------------------

// `problem` is NULL unless the catalog cannot be read.
static void summarize(struct json_object *row, const char *id, struct series *series,
                      const char *problem)
{
    series_check(series);
    CLEANUP_FREE struct retention_backup *all = series_summarize(series);
    uint64_t bytes = 0, good = 0, deleted = 0, newest = 0;
    for (size_t i = 0; i < series_count(series); i++) {
        bytes += json_number(series_at(series, i), "bytes");
        deleted += deletion_is_marked(series_at(series, i));
        good += retention_is_good(all, i);
        newest = retention_is_good(all, i) ? json_number(series_at(series, i), "time") : newest;
    }
    json_add_text(row, "id", id);
    json_add_text(row, "vm", json_text(series->catalog, "vm"));
    json_add_text(row, "vm_id", json_string(series->catalog, "vm_id"));
    json_add_text(row, "directory", json_text(series->catalog, "directory"));
    json_add_text(row, "job", json_text(series->catalog, "job"));
    json_add_number(row, "count", series_count(series));
    json_add_number(row, "good_count", good);
    json_add_number(row, "deleted_count", deleted);
    json_add_number(row, "bytes", bytes);
    job_list_add_time(row, "newest", newest);
    json_add_text(row, "problem", problem);
}

static int by_vm(const void *first, const void *second)
{
    struct json_object *a = *(struct json_object *const *)first;
    struct json_object *b = *(struct json_object *const *)second;
    int order = strverscmp(json_text(a, "vm"), json_text(b, "vm"));
    return order != 0 ? order : strcmp(json_text(a, "id"), json_text(b, "id"));
}

static void add_series_row(struct cli_table *table, struct json_object *row)
{
    cli_table_add(table, "%s", json_text(row, "vm"));
    cli_table_add(table, "%s", json_text(row, "job"));
    cli_table_add(table, "%llu/%llu", json_number(row, "good_count"), json_number(row, "count"));
    cli_table_add(table, "%llu", json_number(row, "deleted_count"));
    cli_table_add_size(table, json_number(row, "bytes"));
    work_add_time_cell(table, json_number(row, "newest"));
    cli_table_add(table, "%s", json_text(row, "id"));
    cli_table_add(table, "%s", json_text(row, "problem"));
}

int work_catalog_list(const struct cli_call *call)
{
    REPOSITORY(repository);
    CLEANUP_PATHS struct paths ids = {.count = 0};
    CLEANUP_JSON struct json_object *result = json_object_new_object();
    struct statvfs space = {.f_blocks = 0}; // unknown for SFTP and S3
    TEXT(why, WORK_WHY_BYTES);
    if (!repository_open(&repository, call->operands[0], REPOSITORY_LIST, &why) ||
        !series_list(&repository, &ids, &why))
        return tool_fail_why(CODE_PLACE, &why);
    const char *path = repository.place.path;
    if ((repository.type == &share_repository || *path == '/') && statvfs(path, &space) != 0)
        return tool_fail(code_of_errno(errno), "%s: %s", path, strerror(errno));
    json_add_number(result, "size_bytes", space.f_blocks * space.f_frsize);
    json_add_number(result, "available_bytes", space.f_bavail * space.f_frsize);
    struct json_object *rows = json_add_array(result, "series");
    for (size_t i = 0; i < ids.count; i++) {
        SERIES(series);
        TEXT(problem, SERIES_WHY_BYTES);
        bool is_open = series_open_all(&series, &repository, ids.each[i], &problem);
        if (!is_open)
            series_close(&series);
        summarize(json_append_object(rows), ids.each[i], &series, is_open ? NULL : problem.bytes);
    }
    json_object_array_sort(rows, by_vm);
    return work_print(call, result, rows,
                      "VM\tJOB\t>GOOD\t>DELETED\t>SIZE\tNEWEST\tSERIES\tPROBLEM", add_series_row);
}

// --- show ----------------------------------------------------------------------------------------

static void add_backups(struct json_object *rows, struct series *series)
{
    series_check(series);
    CLEANUP_FREE struct retention_backup *all = series_summarize(series);
    for (size_t i = 0; i < series_count(series); i++) {
        struct json_object *backup = series_at(series, i), *row = json_append_object(rows);
        TEXT(path, PATH_MAX);
        series_add_path(series, json_text(backup, "id"), &path);
        json_add_text(row, "id", json_text(backup, "id"));
        json_add_text(row, "job", json_text(series->catalog, "job"));
        json_add_text(row, "file", series->repository->type == &share_repository ? path.bytes : "");
        json_add_text(row, "restic_snapshot",
                      restic_repository_find(series, json_text(backup, "id")));
        json_add_text(row, "excluded", json_string(backup, "excluded"));
        json_add_number(row, "time", json_number(backup, "time"));
        json_add_flag(row, "full", json_flag(backup, "full"));
        json_add_number(row, "bytes", json_number(backup, "bytes"));
        json_add_flag(row, "crash_consistent", json_flag(backup, "crash_consistent"));
        json_add_flag(row, "deleted", deletion_is_marked(backup));
        job_list_add_time(row, "kept_until", deletion_due_time(backup));
        job_list_add_time(row, "verified", json_number(backup, "verified"));
        json_add_text(row, "problem",
                      all[i].is_damaged           ? json_text(backup, "problem")
                      : retention_is_good(all, i) ? NULL
                                                  : "it depends on a damaged backup");
    }
}

static void add_backup_row(struct cli_table *table, struct json_object *row)
{
    cli_table_add(table, "%s", json_text(row, "id"));
    cli_table_add(table, "%s", json_text(row, "job"));
    cli_table_add(table, "%s%s", json_flag(row, "full") ? "full" : "incremental",
                  json_flag(row, "deleted") ? ", deleted" : "");
    cli_table_add_size(table, json_number(row, "bytes"));
    work_add_time_cell(table, json_number(row, "verified"));
    cli_table_add(table, "%s", json_text(row, "problem"));
}

static int refuse_series(const struct repository *repository, const char *wanted)
{
    return tool_fail(CODE_NO_BACKUP, "%s has no series '%.255s'; `lunvm catalog list` shows them",
                     repository->place.path, wanted);
}

static bool is_of_vm(const struct series *series, const char *wanted)
{
    char id[PERSISTENT_ID_BYTES];
    return strcmp(json_text(series->catalog, "vm"), wanted) == 0 ||
           (persistent_id_parse(wanted, id) &&
            strcmp(json_text(series->catalog, "vm_id"), id) == 0);
}

int work_catalog_show(const struct cli_call *call)
{
    REPOSITORY(repository);
    CLEANUP_PATHS struct paths ids = {.count = 0};
    CLEANUP_JSON struct json_object *rows = json_object_new_array();
    const char *wanted = call->operands[1];
    TEXT(why, WORK_WHY_BYTES);
    if (!repository_open(&repository, call->operands[0], REPOSITORY_LIST, &why) ||
        !series_list(&repository, &ids, &why))
        return tool_fail_why(CODE_PLACE, &why);
    bool is_id = paths_have(&ids, wanted), is_found = false;
    for (size_t i = 0; i < ids.count; i++) {
        SERIES(series);
        TEXT(problem, SERIES_WHY_BYTES);
        if (is_id && strcmp(ids.each[i], wanted) != 0)
            continue;
        bool is_open = series_open_all(&series, &repository, ids.each[i], &problem);
        if (!is_open && is_id)
            return tool_fail_why(CODE_BACKUP, &problem);
        if (is_open && (is_id || is_of_vm(&series, wanted))) {
            add_backups(rows, &series);
            is_found = true;
        }
    }
    return is_found ? work_print(call, rows, rows, "BACKUP\tJOB\tKIND\t>SIZE\tVERIFIED\tPROBLEM",
                                 add_backup_row)
                    : refuse_series(&repository, wanted);
}

// --- delete, undelete ----------------------------------------------------------------------------

// Locks the series that the second operand names, or that has a backup of that name.
static int open_operand(const struct cli_call *call, struct repository *repository,
                        struct series *series, bool *is_series)
{
    CLEANUP_PATHS struct paths ids = {.count = 0};
    const char *id = call->operands[1];
    size_t index;
    TEXT(why, WORK_WHY_BYTES);
    if (!repository_open(repository, call->operands[0], REPOSITORY_USE, &why) ||
        !series_list(repository, &ids, &why))
        return tool_fail_why(CODE_PLACE, &why);
    *is_series = paths_have(&ids, id);
    if (!*is_series && !series_is_backup_id(id))
        return refuse_series(repository, id);
    return (*is_series ? series_open(series, repository, id, false, &why)
                       : series_find(series, repository, id, &index, &why)) &&
                   series_lock(series, false, &why)
               ? TOOL_EXIT_OK
               : tool_fail_why(CODE_BACKUP, &why);
}

static int confirm(const struct cli_call *call, const struct series *series, bool is_series,
                   size_t *first, size_t *count)
{
    const char *id = call->operands[1], *vm = json_text(series->catalog, "vm");
    size_t total = series_count(series);
    if (series->repository->place.append_only)
        return tool_fail(CODE_PERMISSION, "%s is append-only; only its server deletes backups",
                         series->repository->place.name);
    if (is_series && cli_has(call, "no-series"))
        return tool_fail(CODE_NO_BACKUP, "%s is the ID of a series, not of a backup", id);
    *first = is_series ? 0 : series_index_of(series, id);
    if (!is_series && *first == total)
        return tool_fail(CODE_NO_BACKUP, "backup %s has been deleted already", id);
    *count = is_series ? total : series_chain_end(series, *first) - *first;
    size_t later = 0;
    for (size_t i = *first + 1; !is_series && i < *first + *count; i++)
        later += cli_has(call, "now") || !deletion_is_marked(series_at(series, i));
    if (later > 0 && !cli_has(call, "with-increments"))
        return tool_refuse("%zu later backup%s on %s; --with-increments deletes all of them", later,
                           plural(later, " depends", "s depend"), id);
    if (cli_has(call, "yes"))
        return TOOL_EXIT_OK;
    if (is_series)
        return tool_refuse("this deletes %zu backup%s of %s; confirm it with --yes", total,
                           plural_s(total), vm);
    return tool_refuse("this deletes %zu of the %zu backup%s of %s; confirm it with --yes", *count,
                       total, plural_s(total), vm);
}

// A warning, so that it becomes an alert. The command's own event says who has given it.
static void announce(const struct cli_call *call, const struct series *series, size_t count,
                     bool is_final)
{
    const char *volume = series->repository->place.volume;
    TEXT(message, EVENT_MESSAGE_BYTES);
    text_add(&message, "deleted %zu backup%s of %s", count, plural_s(count),
             json_text(series->catalog, "vm"));
    if (!is_final)
        text_add(&message, "; `lunvm catalog undelete %s %s` undoes that for %d days",
                 call->operands[0], call->operands[1], DELETION_GRACE_DAYS);
    tool_say("%s", message.bytes);
    if (is_final)
        text_add(&message, " in %s for good", call->operands[0]);
    if (count > 0)
        event_post(*volume != '\0' ? volume : NULL, &(struct event_post){.kind = "backup.deleted",
                                                                         .message = message.bytes,
                                                                         .user = "",
                                                                         .origin = "",
                                                                         .level = EVENT_WARNING});
}

int work_catalog_delete(const struct cli_call *call)
{
    REPOSITORY(repository);
    SERIES(series);
    size_t first = 0, count = 0;
    bool is_series = false;
    TEXT(why, WORK_WHY_BYTES);
    int status = open_operand(call, &repository, &series, &is_series);
    if (status != TOOL_EXIT_OK ||
        (status = confirm(call, &series, is_series, &first, &count)) != TOOL_EXIT_OK)
        return status;
    bool is_final = cli_has(call, "now") || count == 0;
    bool is_done = (is_final ? deletion_remove : deletion_mark)(&series, first, count, &why);
    if (is_done)
        announce(call, &series, count, is_final);
    series_close(&series);
    if (is_done && is_final && !repository_sweep(&repository, SWEEP_ALWAYS, &why))
        tool_say_warning("warning: the data is still in the repository: %s", why.bytes);
    if (is_final)
        job_figures_renew(&repository);
    return is_done ? TOOL_EXIT_OK : tool_fail_why(CODE_BACKUP, &why);
}

int work_catalog_undelete(const struct cli_call *call)
{
    REPOSITORY(repository);
    SERIES(series);
    size_t count = 0;
    bool is_series = false;
    TEXT(why, WORK_WHY_BYTES);
    int status = open_operand(call, &repository, &series, &is_series);
    if (status != TOOL_EXIT_OK)
        return status;
    if (!deletion_undo(&series, is_series ? NULL : call->operands[1], &count, &why))
        return tool_fail_why(CODE_BACKUP, &why);
    tool_say("kept %zu deleted backup%s of %s", count, plural_s(count),
             json_text(series.catalog, "vm"));
    return TOOL_EXIT_OK;
}
