// SPDX-License-Identifier: Apache-2.0
// `lunvm place` and `lunvm replicate`.
#include <fts.h>
#include <string.h>

#include "base/cli/table.h"
#include "base/host/mount_type.h"
#include "base/json.h"
#include "fs/protocol/command_event.h"
#include "hypervisor/manage/backup/job.h"
#include "hypervisor/manage/backup/series.h"
#include "hypervisor/manage/places/place.h"
#include "hypervisor/manage/plan/child.h"
#include "hypervisor/storage/import/readers/source_vm.h"
#include "hypervisor/tool/backup/backup_work.h"
#include "hypervisor/tool/tool.h"
#include "hypervisor/vm/catalog/vm_disks.h"
#include "hypervisor/vm/catalog/vm_names.h"

enum { SEARCH_DEPTH = 4, SOURCES_MAX = 10000 };

// --- add, remove, list ---------------------------------------------------------------------------

int work_place_add(const struct cli_call *call)
{
    TEXT(why, WORK_WHY_BYTES);
    enum place_kind kind = PLACE_KINDS;
    unsigned count = 0;
    for (enum place_kind each = PLACE_BACKUP; each < PLACE_KINDS; each++) {
        if (cli_has(call, place_kind_names[each]) && count++ == 0)
            kind = each;
    }
    if (count != 1)
        return tool_refuse("give one of --backup, --restic, --datastore, --vmfs and --site");
    const struct place_wish wish = {.kind = kind,
                                    .where = cli_value(call, place_kind_names[kind]),
                                    .ssh_config = cli_value(call, "ssh-config"),
                                    .key_file = cli_value(call, "key-file"),
                                    .credentials = cli_value(call, "credentials"),
                                    .ca_file = cli_value(call, "ca-file"),
                                    .is_append_only = cli_has(call, "append-only"),
                                    .say = work_say,
                                    .warn = work_warn};
    if (wish.ssh_config != NULL && kind != PLACE_SITE && kind != PLACE_RESTIC)
        return tool_refuse("--ssh-config needs --site or --restic");
    if ((wish.key_file != NULL || wish.credentials != NULL || wish.ca_file != NULL) &&
        kind != PLACE_RESTIC)
        return tool_refuse("--key-file, --credentials and --ca-file need --restic");
    if (wish.is_append_only && kind != PLACE_BACKUP && kind != PLACE_RESTIC)
        return tool_refuse("--append-only needs --backup or --restic");
    return place_add(call->operands[0], &wish, &why) ? TOOL_EXIT_OK
                                                     : tool_fail_why(CODE_PLACE, &why);
}

static bool end_append_only(const char *name, struct text *why)
{
    REPOSITORY(repository);
    PLACE(place);
    TEXT(message, EVENT_MESSAGE_BYTES);
    if (!place_read(&place, name, why) ||
        (place.append_only && place_kind_of(&place) == PLACE_BACKUP &&
         !(repository_open(&repository, name, REPOSITORY_USE, why) &&
           series_return_catalogs(&repository, why))) ||
        !place_set_append_only(name, false, why))
        return false;
    text_add(
        &message,
        "the place %s is no longer append-only, so its jobs delete backups by their own retention",
        name);
    if (place.append_only)
        event_post(place.volume, &(struct event_post){.kind = "backup.deleted",
                                                      .message = message.bytes,
                                                      .user = "",
                                                      .origin = "",
                                                      .level = EVENT_WARNING});
    return true;
}

int work_place_set(const struct cli_call *call)
{
    TEXT(why, WORK_WHY_BYTES);
    if (cli_has(call, "append-only") == cli_has(call, "no-append-only"))
        return tool_refuse("give either --append-only or --no-append-only");
    return (cli_has(call, "append-only") ? place_set_append_only(call->operands[0], true, &why)
                                         : end_append_only(call->operands[0], &why))
               ? TOOL_EXIT_OK
               : tool_fail_why(CODE_PLACE, &why);
}

static bool check_unused(const char *place, struct text *why)
{
    CLEANUP_PATHS struct paths names = {.count = 0};
    if (!record_list(&backup_job_records, &names, why))
        return false;
    for (size_t i = 0; i < names.count; i++) {
        BACKUP_JOB(job);
        TEXT(problem, WORK_WHY_BYTES);
        // A damaged job cannot run, and so uses no place.
        if (!record_find(&job.record, &backup_job_records, names.each[i], &problem) &&
            !job.record.is_damaged) {
            text_fail(why, problem.code, "%s", problem.bytes);
            return false;
        }
        if (job.record.value != NULL && backup_job_decode_any(&job, &problem) &&
            strcmp(job.settings.place, place) == 0) {
            text_fail(why, CODE_PLACE, "the backup job %s uses %s; change or remove that job first",
                      job.record.name, place);
            return false;
        }
    }
    return true;
}

int work_place_remove(const struct cli_call *call)
{
    RECORD(place);
    TEXT(why, WORK_WHY_BYTES);
    bool is_done = record_take(&place, &place_records, call->operands[0], false, &why) &&
                   check_unused(place.name, &why);
    if (is_done && json_string(place.value, "key") != NULL && !cli_has(call, "forget-key"))
        return tool_refuse("this removes the cluster's copy of the repository's key, without which "
                           "no backup can be restored; if you have your own, add --forget-key");
    is_done = is_done && record_remove(&place, &why);
    return is_done ? TOOL_EXIT_OK : tool_fail_why(CODE_PLACE, &why);
}

static void describe(const struct place *place, struct json_object *row)
{
    TEXT(address, 2 * PATH_MAX);
    place_add_address(place, &address);
    json_add_text(row, "name", place->name);
    json_add_text(row, "kind", place->kind);
    json_add_text(row, "address", address.bytes);
    json_add_text(row, "path", place->path);
    json_add_flag(row, "append_only", place->append_only);
    if (place_kind_of(place) != PLACE_SITE)
        return;
    struct json_object *hosts = json_add_array(row, "hosts");
    for (size_t i = 0; i < place->hosts.count; i++)
        json_append_text(hosts, place->hosts.each[i]);
    json_add_text(row, "user", place->user[0] != '\0' ? place->user : NULL);
    json_add_text(row, "ssh_config", place->ssh_config[0] != '\0' ? place->ssh_config : NULL);
}

static void add_place_row(struct cli_table *table, struct json_object *row)
{
    cli_table_add(table, "%s", json_text(row, "name"));
    cli_table_add(table, "%s", json_text(row, "kind"));
    cli_table_add(table, "%s%s", json_text(row, "address"),
                  json_flag(row, "append_only") ? " (append-only)" : "");
}

// It touches no place, because any of them may hang.
int work_place_list(const struct cli_call *call)
{
    CLEANUP_PATHS struct paths names = {.count = 0};
    CLEANUP_JSON struct json_object *rows = json_object_new_array();
    TEXT(why, WORK_WHY_BYTES);
    if (!record_list(&place_records, &names, &why))
        return tool_fail_why(CODE_PLACE, &why);
    for (size_t i = 0; i < names.count; i++) {
        PLACE(place);
        TEXT(problem, WORK_WHY_BYTES);
        if (place_read(&place, names.each[i], &problem))
            describe(&place, json_append_object(rows));
        else
            tool_warn("warning: %s", problem.bytes);
    }
    return work_print(call, rows, rows, "NAME\tKIND\tADDRESS", add_place_row);
}

// --- the VMs of a datastore ----------------------------------------------------------------------

static void add_source(struct json_object *rows, const char *below, size_t length)
{
    struct json_object *row = json_append_object(rows);
    TEXT(path, PATH_MAX);
    text_add(&path, "%.*s", (int)length, below);
    json_add_text(row, "path", path.bytes);
}

static bool is_description(const char *name)
{
    return source_has_ending(name, ".vmx") || source_has_ending(name, ".vmtx") ||
           source_has_ending(name, ".ovf") || source_has_ending(name, ".ova");
}

static int by_name(const FTSENT **one, const FTSENT **other)
{
    return strverscmp((*one)->fts_name, (*other)->fts_name);
}

// Links are not followed. A VM of Hyper-V is the folder that has "Virtual Machines".
static bool search(const char *top, struct json_object *rows, struct text *why)
{
    char root[PATH_MAX];
    text_copy(root, sizeof(root), top);
    FTS *walk = fts_open((char *const[]){root, NULL}, FTS_PHYSICAL | FTS_NOCHDIR, by_name);
    FTSENT *entry = NULL;
    while (walk != NULL && why->length == 0 && (entry = fts_read(walk)) != NULL) {
        const char *below = entry->fts_path + strlen(top) + (entry->fts_level > 0);
        bool is_hidden = entry->fts_level > 0 && entry->fts_name[0] == '.';
        if (entry->fts_level == 0 && entry->fts_errno != 0)
            text_fail(why, code_of_errno(entry->fts_errno), "%s: %s", top,
                      strerror(entry->fts_errno));
        else if (json_length(rows) == SOURCES_MAX)
            text_fail(why, CODE_PLACE, "%s has more than %d VMs; register its parts as places", top,
                      SOURCES_MAX);
        else if (entry->fts_info == FTS_F && !is_hidden && is_description(entry->fts_name))
            add_source(rows, below, strlen(below));
        else if (entry->fts_info == FTS_D && entry->fts_level > 1 &&
                 strcasecmp(entry->fts_name, "Virtual Machines") == 0)
            add_source(rows, below, strlen(below) - entry->fts_namelen - 1);
        if (entry->fts_info == FTS_D && (is_hidden || entry->fts_level == SEARCH_DEPTH))
            fts_set(walk, entry, FTS_SKIP);
    }
    if (walk == NULL)
        text_fail(why, code_of_errno(errno), "%s: %s", top, strerror(errno));
    else
        fts_close(walk);
    return why->length == 0;
}

static void add_source_row(struct cli_table *table, struct json_object *row)
{
    cli_table_add(table, "%s", json_text(row, "path"));
}

int work_place_vms(const struct cli_call *call)
{
    PLACE(place);
    CLEANUP_JSON struct json_object *rows = NULL;
    TEXT(why, WORK_WHY_BYTES);
    if (!place_load(&place, call->operands[0], PLACE_DATASTORE, &why))
        return tool_fail_why(CODE_PLACE, &why);
    const char *path = place.path;
    if (place_kind_of(&place) == PLACE_VMFS) { // with --warm, ESXi may have it mounted
        CLEANUP_JSON struct json_object *answer = plan_child_ask(
            CHILD_ARGUMENTS("lunvm", "import", "--vmfs", "--warm", "--json", "--", path), &why);
        rows = json_object_get(json_object_object_get(answer, "vms"));
    } else {
        rows = json_object_new_array();
        search(path, rows, &why);
    }
    return why.length > 0 ? tool_fail_why(CODE_PLACE, &why)
                          : work_print(call, rows, rows, "PATH", add_source_row);
}

// --- replication ---------------------------------------------------------------------------------

// The copy gets the same path below the site's directory, as in a recovery plan.
static bool add_target(const struct place *site, const struct vm *vm, struct text *target,
                       struct text *why)
{
    CLEANUP_PATHS struct paths volumes = {.count = 0};
    mount_type_list_volumes(&volumes);
    const char *volume = paths_find_holder(&volumes, vm->directory);
    const char *outside = vm_disks_find_foreign(vm);
    if (volume == NULL) {
        text_fail(why, CODE_NO_VOLUME, "%s is not on a lunfs volume", vm->directory);
    } else if (outside != NULL) {
        text_fail(why, CODE_DISK_OUTSIDE,
                  "the copy would lack %s; move it into the VM's directory with `lunvm "
                  "disk move`",
                  outside);
    } else {
        place_add_address(site, target);
        text_add(target, "%s", vm->directory + strlen(volume));
    }
    return target->length > 0;
}

static bool replicate(const struct cli_call *call, const struct vm *vm, struct text *why)
{
    static const char *const options[][2] = {
        {"interval", "--interval"}, {"keep", "--keep"}, {"bandwidth", "--bandwidth"}};
    PLACE(site);
    TEXT(target, 3 * PATH_MAX);
    if (!place_load(&site, call->operands[1], PLACE_SITE, why) ||
        !add_target(&site, vm, &target, why))
        return false;
    const char *arguments[16] = {"lunfs",      "replicate",    "add",          vm->directory,
                                 target.bytes, "--ssh-config", site.ssh_config};
    const char **next = arguments;
    while (*next != NULL)
        next++;
    for (size_t i = 0; i < sizeof(options) / sizeof(options[0]); i++) {
        if (cli_has(call, options[i][0])) {
            *next++ = options[i][1];
            *next++ = cli_value(call, options[i][0]);
        }
    }
    if (!plan_child_run(arguments, why))
        return false;
    tool_say("%s is replicated to %s", vm->name, target.bytes);
    tool_check_promise(ABILITY_REPLICATION, vm->directory);
    return true;
}

int work_replicate(const struct cli_call *call)
{
    static struct vm vm;
    char directory[PATH_MAX];
    TEXT(why, WORK_WHY_BYTES);
    if (!vm_name_resolve(call->operands[0], NULL, directory, &why) ||
        !vm_load(&vm, directory, &why))
        return tool_fail_why(CODE_NO_VM, &why);
    command_event_note_vm(vm.directory);
    bool is_done = replicate(call, &vm, &why);
    vm_unload(&vm);
    return is_done ? TOOL_EXIT_OK : tool_fail_why(CODE_FAILED, &why);
}
