// SPDX-License-Identifier: Apache-2.0
// `lunvm catalog verify` and `restore`. Given the path of a share, only a restore needs a volume.
#include <string.h>
#include <unistd.h>

#include "base/json.h"
#include "base/plural.h"
#include "fs/protocol/command_event.h"
#include "hypervisor/manage/backup/backup_mark.h"
#include "hypervisor/manage/backup/series.h"
#include "hypervisor/operations/devices/nic.h"
#include "hypervisor/tool/backup/backup_work.h"
#include "hypervisor/tool/tool.h"
#include "hypervisor/vm/card_pool.h"
#include "hypervisor/vm/catalog/vm_id.h"
#include "hypervisor/vm/catalog/vm_names.h"
#include "hypervisor/vm/machine_files.h"
#include "hypervisor/vm/vm_uuid.h"

static bool is_damaged(const struct series *series, size_t last)
{
    bool has_problem = false;
    for (size_t i = series_chain_start(series, last); i <= last; i++)
        has_problem |= *json_text(series_at(series, i), "problem") != '\0';
    return has_problem;
}

static int fail_reading(const struct series *series, size_t last,
                        const struct backup_target *target)
{
    if (!target->salvages && is_damaged(series, last))
        text_add(target->why, "; `lunvm catalog restore --salvage` restores what is intact");
    return tool_fail_why(CODE_BACKUP, target->why);
}

// --- verify --------------------------------------------------------------------------------------

// The backups were read without the lock, so the catalog may have changed meanwhile.
static bool record_findings(struct series *series, size_t last, struct text *why)
{
    CLEANUP_JSON struct json_object *before = json_object_get(series->catalog);
    size_t first = series_chain_start(series, last);
    if (!series_lock(series, true, why))
        return false;
    for (size_t i = first; i <= last; i++) {
        struct json_object *found = json_element(before, "backups", i);
        struct json_object *backup =
            series_at(series, series_index_of(series, json_text(found, "id")));
        if (backup == NULL)
            continue;
        json_add_text(backup, "problem", json_text_or(found, "problem", NULL));
        json_add_number(backup, "verified", json_number(found, "verified"));
    }
    if (json_flag(before, "doubted"))
        json_add_flag(series->catalog, "doubted", true);
    return series_save(series, why);
}

int work_catalog_verify(const struct cli_call *call)
{
    REPOSITORY(repository);
    SERIES(series);
    size_t last;
    int status = TOOL_EXIT_OK;
    TEXT(why, WORK_WHY_BYTES);
    TEXT(problem, WORK_WHY_BYTES);
    CLEANUP_TARGET struct backup_target nothing = {.why = &problem};
    if (!repository_open(&repository, call->operands[0], REPOSITORY_USE, &why) ||
        !series_find(&series, &repository, call->operands[1], &last, &why))
        return tool_fail_why(CODE_BACKUP, &why);
    size_t increments = last - series_chain_start(&series, last);
    if (backup_target_open(&nothing, NULL) && series_restore(&series, last, &nothing)) {
        tool_say("verified backup %s of %s: a full backup and %zu increment%s", call->operands[1],
                 json_text(series.catalog, "vm"), increments, plural_s(increments));
        tool_warn_all(&nothing.warnings);
    } else {
        status = fail_reading(&series, last, &nothing);
    }
    if (!record_findings(&series, last, &why))
        tool_say_warning("warning: the result was not stored in the catalog: %s", why.bytes);
    return status;
}

// --- restore -------------------------------------------------------------------------------------

struct restoring {
    struct series *series;
    size_t last;
    struct backup_target *target;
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
        has_addresses = has_addresses && nic_choose_mac(vm.machine.cards[i].mac);
    if (!has_addresses)
        text_fail(why, CODE_HOST_RESOURCES,
                  "cannot choose a MAC address: the host provides no random numbers");
    bool is_done = has_addresses && vm_save(&vm, partial, why);
    vm_unload(&vm);
    return is_done;
}

// A salvage may have found no description.
static bool fill(void *context, const char *partial, struct text *why)
{
    const struct restoring *restoring = context;
    struct backup_target *target = restoring->target;
    return backup_target_open(target, partial) &&
           series_restore(restoring->series, restoring->last, target) &&
           (!restoring->is_copy ||
            (target->salvages && faccessat(target->folder, VM_DESCRIPTION, F_OK, 0) != 0) ||
            renew_identity(partial, why));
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

int work_catalog_restore(const struct cli_call *call)
{
    REPOSITORY(repository);
    SERIES(series);
    char directory[PATH_MAX];
    TEXT(why, WORK_WHY_BYTES);
    CLEANUP_TARGET struct backup_target target = {.why = &why,
                                                  .salvages = cli_has(call, "salvage")};
    struct restoring restoring = {
        .series = &series, .target = &target, .is_copy = cli_has(call, "copy")};
    if (!repository_open(&repository, call->operands[0], REPOSITORY_USE, &why) ||
        !series_find(&series, &repository, call->operands[1], &restoring.last, &why) ||
        !vm_name_resolve(call->operands[2], ".", directory, &why))
        return tool_fail_why(CODE_BACKUP, &why);
    if (access(directory, F_OK) == 0)
        return tool_fail(CODE_EXISTS,
                         "%s already exists; choose another name, or delete that VM first",
                         directory);
    command_event_note_vm(directory);
    if (!machine_directory_make(directory, fill, &restoring, &why))
        return fail_reading(&series, restoring.last, &target);
    backup_mark_restored(directory, series.catalog, restoring.is_copy, &target.warnings);
    tool_warn_of_labels(directory);
    tool_say("%s backup %s of %s as %s",
             is_damaged(&series, restoring.last) ? "salvaged" : "restored", call->operands[1],
             json_text(series.catalog, "vm"), directory);
    tool_warn_all(&target.warnings);
    warn_of_identity(directory);
    return TOOL_EXIT_OK;
}
