// SPDX-License-Identifier: Apache-2.0
// `lunvm catalog`. Given the path of a directory, only a restore needs a volume.
#include <string.h>
#include <sys/statvfs.h>

#include "base/cleanup.h"
#include "base/cli/table.h"
#include "base/json.h"
#include "base/plural.h"
#include "fs/protocol/command_event.h"
#include "hypervisor/manage/backup/series.h"
#include "hypervisor/manage/places/place.h"
#include "hypervisor/storage/backup_chain.h"
#include "hypervisor/tool/backup/backup_work.h"
#include "hypervisor/tool/tool.h"
#include "hypervisor/vm/card_pool.h"
#include "hypervisor/vm/catalog/vm_id.h"
#include "hypervisor/vm/catalog/vm_names.h"
#include "hypervisor/vm/machine_files.h"
#include "hypervisor/vm/vm_uuid.h"

static bool open_place(const struct cli_call *call, struct json_folder *place, struct text *why)
{
    const char *name = call->operands[0];
    return strchr(name, '/') != NULL ? place_open_directory(name, place, why)
                                     : place_open_backups(name, place, why);
}

// --- list ----------------------------------------------------------------------------------------

// `problem` is NULL unless the catalog cannot be read.
static void summarize(struct json_object *row, const char *id, struct series *series,
                      const char *problem)
{
    series_check_sizes(series);
    CLEANUP_FREE struct retention_backup *all = series_summarize(series);
    uint64_t bytes = 0, good = 0, newest = 0;
    for (size_t i = 0; i < series_count(series); i++) {
        bytes += json_number(series_at(series, i), "bytes");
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
    json_add_number(row, "bytes", bytes);
    work_add_time(row, "newest", newest);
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
    cli_table_add_size(table, json_number(row, "bytes"));
    work_add_time_cell(table, json_number(row, "newest"));
    cli_table_add(table, "%s", json_text(row, "id"));
    cli_table_add(table, "%s", json_text(row, "problem"));
}

int work_catalog_list(const struct cli_call *call)
{
    JSON_FOLDER(place);
    CLEANUP_PATHS struct paths ids = {.count = 0};
    CLEANUP_JSON struct json_object *result = json_object_new_object();
    struct statvfs space;
    TEXT(why, WORK_WHY_BYTES);
    if (!open_place(call, &place, &why) || !series_list(&place, &ids, &why) ||
        (fstatvfs(place.descriptor, &space) != 0 && !json_folder_fail(&place, "", &why)))
        return tool_fail_why(CODE_PLACE, &why);
    json_add_number(result, "size_bytes", space.f_blocks * space.f_frsize);
    json_add_number(result, "available_bytes", space.f_bavail * space.f_frsize);
    struct json_object *rows = json_add_array(result, "series");
    for (size_t i = 0; i < ids.count; i++) {
        SERIES(series);
        TEXT(problem, SERIES_WHY_BYTES);
        bool is_open = series_open(&series, &place, ids.each[i], false, &problem);
        if (!is_open)
            series_close(&series);
        summarize(json_append_object(rows), ids.each[i], &series, is_open ? NULL : problem.bytes);
    }
    json_object_array_sort(rows, by_vm);
    return work_print(call, result, rows, "VM\tJOB\t>GOOD\t>SIZE\tNEWEST\tSERIES\tPROBLEM",
                      add_series_row);
}

// --- show ----------------------------------------------------------------------------------------

static void add_backups(struct json_object *rows, struct series *series)
{
    series_check_sizes(series);
    CLEANUP_FREE struct retention_backup *all = series_summarize(series);
    for (size_t i = 0; i < series_count(series); i++) {
        struct json_object *backup = series_at(series, i), *row = json_append_object(rows);
        TEXT(path, PATH_MAX);
        series_add_path(series, json_text(backup, "id"), &path);
        json_add_text(row, "id", json_text(backup, "id"));
        json_add_text(row, "job", json_text(series->catalog, "job"));
        json_add_text(row, "file", path.bytes);
        json_add_number(row, "time", json_number(backup, "time"));
        json_add_flag(row, "full", json_flag(backup, "full"));
        json_add_number(row, "bytes", json_number(backup, "bytes"));
        json_add_flag(row, "crash_consistent", json_flag(backup, "crash_consistent"));
        work_add_time(row, "verified", json_number(backup, "verified"));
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
    cli_table_add(table, "%s", json_flag(row, "full") ? "full" : "incremental");
    cli_table_add_size(table, json_number(row, "bytes"));
    work_add_time_cell(table, json_number(row, "verified"));
    cli_table_add(table, "%s", json_text(row, "problem"));
}

static int refuse_series(const struct json_folder *place, const char *wanted)
{
    return tool_fail(CODE_NO_BACKUP, "%s has no series '%.255s'; `lunvm catalog list` shows them",
                     place->path, wanted);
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
    JSON_FOLDER(place);
    CLEANUP_PATHS struct paths ids = {.count = 0};
    CLEANUP_JSON struct json_object *rows = json_object_new_array();
    const char *wanted = call->operands[1];
    TEXT(why, WORK_WHY_BYTES);
    if (!open_place(call, &place, &why) || !series_list(&place, &ids, &why))
        return tool_fail_why(CODE_PLACE, &why);
    bool is_id = paths_have(&ids, wanted), is_found = false;
    for (size_t i = 0; i < ids.count; i++) {
        SERIES(series);
        TEXT(problem, SERIES_WHY_BYTES);
        if (is_id && strcmp(ids.each[i], wanted) != 0)
            continue;
        bool is_open = series_open(&series, &place, ids.each[i], false, &problem);
        if (!is_open && is_id)
            return tool_fail_why(CODE_BACKUP, &problem);
        if (is_open && (is_id || is_of_vm(&series, wanted))) {
            add_backups(rows, &series);
            is_found = true;
        }
    }
    return is_found ? work_print(call, rows, rows, "BACKUP\tJOB\tKIND\t>SIZE\tVERIFIED\tPROBLEM",
                                 add_backup_row)
                    : refuse_series(&place, wanted);
}

// --- verify --------------------------------------------------------------------------------------

static size_t chain_start(const struct series *series, size_t index)
{
    CLEANUP_FREE struct retention_backup *all = series_summarize(series);
    return retention_chain_start(all, index);
}

// The files were read without the lock, so the catalog may have changed meanwhile.
static bool record_findings(struct series *series, struct json_object *findings, struct text *why)
{
    if (!series_lock(series, true, why))
        return false;
    for (size_t i = 0; i < series_count(series); i++) {
        struct json_object *backup = series_at(series, i);
        struct json_object *found = json_object_object_get(findings, json_text(backup, "id"));
        if (found == NULL)
            continue;
        json_add_text(backup, "problem", json_text_or(found, "problem", NULL));
        json_add_number(backup, "verified", json_number(found, "verified"));
    }
    return series_save(series, why);
}

int work_catalog_verify(const struct cli_call *call)
{
    JSON_FOLDER(place);
    SERIES(series);
    CLEANUP_JSON struct json_object *findings = json_object_new_object();
    size_t last;
    int status = TOOL_EXIT_OK;
    TEXT(why, WORK_WHY_BYTES);
    if (!open_place(call, &place, &why) ||
        !series_find(&series, &place, call->operands[1], &last, &why))
        return tool_fail_why(CODE_BACKUP, &why);
    size_t first = chain_start(&series, last);
    for (size_t i = first; i <= last; i++) {
        TEXT(problem, SERIES_WHY_BYTES);
        if (!series_verify(&series, i, &problem))
            status = tool_fail_why(CODE_BACKUP, &problem);
        json_object_object_add(findings, json_text(series_at(&series, i), "id"),
                               json_object_get(series_at(&series, i)));
    }
    if (status == TOOL_EXIT_OK)
        tool_say("verified backup %s of %s: a full backup and %zu increment%s", call->operands[1],
                 json_text(series.catalog, "vm"), last - first, plural_s(last - first));
    if (!record_findings(&series, findings, &why))
        tool_say_warning("warning: the result was not stored in the catalog: %s", why.bytes);
    return status;
}

// --- restore -------------------------------------------------------------------------------------

struct restoring {
    struct backup_chain chain;
    bool is_copy;
};

static bool renew_identity(const char *partial, struct text *why)
{
    static struct vm vm;
    bool has_addresses = true;
    if (!vm_load(&vm, partial, why))
        return false;
    vm_uuid_renew(&vm.machine.hardware);
    memset(vm.machine.former_cards, 0, sizeof(vm.machine.former_cards));
    for (unsigned i = 0; i < vm.machine.card_count; i++)
        has_addresses = has_addresses && tool_choose_mac(vm.machine.cards[i].mac);
    if (!has_addresses)
        text_fail(why, CODE_HOST_RESOURCES,
                  "cannot choose a MAC address: the host provides no random numbers");
    bool is_done = has_addresses && vm_save(&vm, partial, why);
    vm_unload(&vm);
    return is_done;
}

static bool fill(void *context, const char *partial, struct text *why)
{
    struct restoring *restoring = context;
    return backup_chain_restore(&restoring->chain, partial) &&
           (!restoring->is_copy || renew_identity(partial, why));
}

static void warn_of_same_uuid(const struct vm *vm)
{
    static const uint8_t none[HARDWARE_UUID_BYTES];
    static struct vm other;
    const uint8_t *uuid = vm->machine.hardware.uuid;
    CLEANUP_PATHS struct paths all = {.count = 0};
    TEXT(ignored, 1);
    if (memcmp(uuid, none, sizeof(none)) != 0)
        vm_names_list(NULL, &all, &ignored);
    for (size_t i = 0; i < all.count; i++) {
        if (!vm_load(&other, all.each[i], &ignored))
            continue;
        if (strcmp(other.directory, vm->directory) != 0 &&
            memcmp(other.machine.hardware.uuid, uuid, sizeof(none)) == 0)
            tool_say_warning("warning: %s has the same UUID as %s, so licenses and inventories "
                             "take them for one VM; restore it as a copy to keep both",
                             vm->name, other.name);
        vm_unload(&other);
    }
}

static void warn_of_identity(const char *directory)
{
    static struct vm vm;
    TEXT(why, WORK_WHY_BYTES);
    if (!vm_load(&vm, directory, &why))
        return;
    if (!card_pool_claim(&vm, vm_id_find, &why))
        tool_say_warning("warning: %s cannot start yet: %s", vm.name, why.bytes);
    warn_of_same_uuid(&vm);
    vm_unload(&vm);
}

static bool restore(const struct series *series, size_t last, const char *directory, bool is_copy,
                    struct text *why)
{
    CLEANUP_PATHS struct paths files = {.count = 0};
    struct restoring restoring = {.is_copy = is_copy};
    struct backup_chain *chain = &restoring.chain;
    for (size_t i = chain_start(series, last); i <= last; i++) {
        TEXT(path, PATH_MAX);
        series_add_path(series, json_text(series_at(series, i), "id"), &path);
        paths_add(&files, path.bytes);
    }
    bool is_done = backup_chain_open(chain, files.each, files.count, false, why) &&
                   (strcmp(chain->inputs[chain->count - 1].snapshot,
                           json_text(series_at(series, last), "snapshot")) == 0 ||
                    section_stream_fail(&chain->inputs[chain->count - 1].stream,
                                        "it is not the backup that the catalog describes")) &&
                   machine_directory_make(directory, fill, &restoring, why);
    backup_chain_close(chain);
    if (is_done)
        tool_warn_of_labels(directory);
    return is_done;
}

int work_catalog_restore(const struct cli_call *call)
{
    JSON_FOLDER(place);
    SERIES(series);
    char directory[PATH_MAX];
    size_t last;
    TEXT(why, WORK_WHY_BYTES);
    if (!open_place(call, &place, &why) ||
        !series_find(&series, &place, call->operands[1], &last, &why) ||
        !vm_name_resolve(call->operands[2], ".", directory, &why))
        return tool_fail_why(CODE_BACKUP, &why);
    if (access(directory, F_OK) == 0)
        return tool_fail(CODE_EXISTS,
                         "%s already exists; choose another name, or delete that VM first",
                         directory);
    command_event_note_vm(directory);
    if (!restore(&series, last, directory, cli_has(call, "copy"), &why))
        return tool_fail_why(CODE_BACKUP, &why);
    tool_say("restored backup %s of %s as %s", call->operands[1], json_text(series.catalog, "vm"),
             directory);
    warn_of_identity(directory);
    return TOOL_EXIT_OK;
}

// --- delete --------------------------------------------------------------------------------------

int work_catalog_delete(const struct cli_call *call)
{
    JSON_FOLDER(place);
    SERIES(series);
    CLEANUP_PATHS struct paths ids = {.count = 0};
    const char *id = call->operands[1];
    TEXT(why, WORK_WHY_BYTES);
    if (!open_place(call, &place, &why) || !series_list(&place, &ids, &why))
        return tool_fail_why(CODE_PLACE, &why);
    if (!paths_have(&ids, id))
        return refuse_series(&place, id);
    if (!series_open(&series, &place, id, false, &why) || !series_lock(&series, false, &why))
        return tool_fail_why(CODE_BACKUP, &why);
    size_t count = series_count(&series);
    if (!cli_has(call, "yes"))
        return tool_refuse("this deletes %zu backup%s of %s; confirm it with --yes", count,
                           plural_s(count), json_text(series.catalog, "vm"));
    if (!series_delete(&series, &why))
        return tool_fail_why(CODE_BACKUP, &why);
    tool_say("deleted %zu backup%s of %s", count, plural_s(count), json_text(series.catalog, "vm"));
    return TOOL_EXIT_OK;
}
