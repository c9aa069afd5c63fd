// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/operations/backup/restore.h"

#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/cleanup.h"
#include "base/host/mount_type.h"
#include "base/json.h"
#include "base/memory.h"
#include "base/plural.h"
#include "fs/protocol/command_event.h"
#include "fs/protocol/file_identity.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/errors/remarks.h"
#include "hypervisor/manage/backup/backup_mark.h"
#include "hypervisor/manage/backup/library.h"
#include "hypervisor/manage/backup/series.h"
#include "hypervisor/operations/devices/nic.h"
#include "hypervisor/storage/restoring/backup_chain.h"
#include "hypervisor/vm/card_pool.h"
#include "hypervisor/vm/catalog/vm_id.h"
#include "hypervisor/vm/catalog/vm_names.h"
#include "hypervisor/vm/catalog/vm_uses.h"
#include "hypervisor/vm/job/remains.h"
#include "hypervisor/vm/machine_files.h"
#include "hypervisor/vm/vm_labels.h"
#include "hypervisor/vm/vm_uuid.h"

enum { WHY_BYTES = 3 * PATH_MAX };

static void warn_all(const struct paths *warnings, const struct remarks *remarks)
{
    for (size_t i = 0; i < warnings->count; i++)
        remark_warning(remarks, "%s", warnings->each[i]);
}

// A backup gives a VM its earlier folder and tags, and with them its permissions.
static void warn_of_labels(const char *directory, const struct remarks *remarks)
{
    CLEANUP_FREE struct vm *vm = memory_new(sizeof(*vm));
    struct vm_labels labels;
    TEXT(list, VM_FOLDER_BYTES + VM_TAGS_MAX * (VM_TAG_BYTES + 8));
    TEXT(why, PATH_MAX + 300);
    if (!vm_find(vm, directory, &why) || !vm_labels_read(vm, &labels, &why)) {
        remark_warning(remarks, "%s", why.bytes);
        return;
    }
    if (labels.folder[0] != '\0')
        text_add(&list, "folder %s", labels.folder);
    for (unsigned i = 0; i < labels.tag_count; i++)
        text_add(&list, "%stag %s", list.length > 0 ? ", " : "", labels.tags[i]);
    if (list.length > 0)
        remark_warning(remarks,
                       "%s has the labels of its backup (%s), and permissions on them "
                       "apply to it; `lunvm label` changes them",
                       vm->name, list.bytes);
}

static bool resolve_new(const char *name, char directory[PATH_MAX], struct text *why)
{
    struct stat found;
    if (!vm_name_resolve(name, ".", directory, why))
        return false;
    if (lstat(directory, &found) != 0)
        return true;
    text_fail(why, CODE_EXISTS, "%s already exists; choose another name, or delete that VM first",
              directory);
    return false;
}

// --- one stream ----------------------------------------------------------------------------------

// An increment replaces the files of the copy, from which another VM may have been given a disk.
static bool check_copy_unshared(const char *directory, struct text *why)
{
    CLEANUP_FREE struct vm *copy = memory_new(sizeof(*copy));
    if (mount_type_is_foreign(directory) || access(directory, F_OK) != 0)
        return true; // unpacking says why it cannot use the directory
    return vm_find(copy, directory, why) && vm_uses_check_unshared(copy, why);
}

bool restore_unpack(const struct unpack_wish *wish, const struct remarks *remarks, struct text *why)
{
    struct backup_input input;
    CLEANUP_PATHS struct paths warnings = {.count = 0};
    bool is_done = backup_input_open(&input, wish->path, why);
    input.ignores_birth = wish->ignores_birth;
    is_done = is_done && (*input.since == '\0' || check_copy_unshared(wish->directory, why)) &&
              backup_unpack(&input, wish->directory,
                            wish->is_in_place ? BACKUP_IN_PLACE : BACKUP_ATOMIC, &warnings);
    if (is_done)
        warn_all(&warnings, remarks);
    else if (strcmp(wish->path, "-") != 0 && why->code == CODE_STREAM)
        series_record_damage_of_file(wish->path, why->bytes);
    if (is_done && *input.since == '\0')
        warn_of_labels(wish->directory, remarks);
    backup_input_close(&input);
    return is_done;
}

// --- a chain of files ----------------------------------------------------------------------------

// The length of the name in "NAME INODE.BIRTH".
static int name_length(const char *snapshot)
{
    const char *space = strrchr(snapshot, ' ');
    return (int)(space != NULL ? (size_t)(space - snapshot) : strlen(snapshot));
}

static void report_chain(const struct backup_chain *chain, const char *what,
                         const struct remarks *remarks)
{
    const char *newest = chain->inputs[chain->count - 1].snapshot ?: "(unknown)";
    for (size_t i = 0; i + 1 < chain->count; i++) {
        const char *base = chain->inputs[i].snapshot;
        if (base != NULL && file_identity_text_lacks_birth(base))
            remark_problem(remarks,
                           "an older release has recorded no time for snapshot "
                           "%.*s, so only its name and inode number tie it to the next backup",
                           name_length(base), base);
    }
    remark_note(remarks, "%s snapshot %.*s: a full backup and %zu increment%s", what,
                name_length(newest), newest, chain->count - 1, plural_s(chain->count - 1));
}

struct reading {
    struct backup_chain chain;
    struct backup_target target;
};

static bool read_into(void *context, const char *directory, struct text *why)
{
    struct reading *reading = context;
    (void)why; // the target has it
    return backup_target_open(&reading->target, directory) &&
           backup_chain_restore(&reading->chain, &reading->target);
}

static bool make_from_chain(struct reading *reading, const char *name,
                            const struct remarks *remarks)
{
    char directory[PATH_MAX];
    struct text *why = reading->target.why;
    if (!resolve_new(name, directory, why) ||
        !remains_make_directory(directory, read_into, reading, why))
        return false;
    command_event_note_vm(directory);
    report_chain(&reading->chain, reading->chain.damaged != NULL ? "salvaged" : "restored",
                 remarks);
    backup_mark_restored(directory, reading->chain.inputs[0].about, false,
                         &reading->target.warnings);
    warn_of_labels(directory, remarks);
    return true;
}

bool restore_from_files(const struct restore_files_wish *wish, const struct remarks *remarks,
                        struct text *why)
{
    struct reading reading = {.target = {.why = why, .salvages = wish->salvages}};
    bool is_done = backup_chain_open(&reading.chain, wish->paths, wish->count, wish->ignores_birth,
                                     &reading.target) &&
                   (wish->name != NULL ? make_from_chain(&reading, wish->name, remarks)
                                       : read_into(&reading, NULL, why));
    if (is_done && wish->name == NULL)
        report_chain(&reading.chain, "verified", remarks);
    if (reading.chain.damaged != NULL)
        series_record_damage_of_file(reading.chain.damaged, why->bytes);
    if (is_done)
        warn_all(&reading.target.warnings, remarks);
    else if (reading.chain.damaged != NULL && !wish->salvages)
        text_add(why, "; `lunvm restore --salvage` restores what is intact");
    backup_chain_close(&reading.chain);
    backup_target_close(&reading.target);
    return is_done;
}

// --- a catalog -----------------------------------------------------------------------------------

static bool is_damaged(const struct series *series, size_t last)
{
    bool has_problem = false;
    for (size_t i = series_chain_start(series, last); i <= last; i++)
        has_problem |= *json_text(series_at(series, i), "problem") != '\0';
    return has_problem;
}

static bool fail_reading(const struct series *series, size_t last,
                         const struct backup_target *target)
{
    if (!target->salvages && is_damaged(series, last))
        text_add(target->why, "; `lunvm catalog restore --salvage` restores what is intact");
    return false;
}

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

bool restore_verify_in_catalog(const char *place, const char *backup, const struct remarks *remarks,
                               struct text *why)
{
    REPOSITORY(repository);
    SERIES(series);
    size_t last;
    TEXT(problem, WHY_BYTES);
    CLEANUP_TARGET struct backup_target nothing = {.why = why};
    if (!repository_open(&repository, place, REPOSITORY_USE, why) ||
        !series_find(&series, &repository, backup, &last, why))
        return false;
    size_t increments = last - series_chain_start(&series, last);
    bool is_good =
        (backup_target_open(&nothing, NULL) && series_restore(&series, last, &nothing)) ||
        fail_reading(&series, last, &nothing);
    if (is_good) {
        remark_note(remarks, "verified backup %s of %s: a full backup and %zu increment%s", backup,
                    json_text(series.catalog, "vm"), increments, plural_s(increments));
        warn_all(&nothing.warnings, remarks);
    }
    if (!record_findings(&series, last, &problem))
        remark_warning(remarks, "the result was not stored in the catalog: %s", problem.bytes);
    return is_good;
}

struct restoring {
    struct series *series;
    size_t last;
    struct backup_target *target;
    bool is_copy, is_library;
};

static bool renew_identity(const char *partial, struct text *why)
{
    CLEANUP_FREE struct vm *vm = memory_new(sizeof(*vm));
    bool has_addresses = true;
    if (!vm_load(vm, partial, why))
        return false;
    vm_uuid_renew(&vm->machine.hardware);
    memset(vm->machine.former_cards, 0, sizeof(vm->machine.former_cards));
    for (unsigned i = 0; i < vm->machine.card_count; i++)
        has_addresses = has_addresses && nic_choose_mac(vm->machine.cards[i].mac, why);
    bool is_done = has_addresses && vm_save(vm, partial, why);
    vm_unload(vm);
    return is_done;
}

// A salvage may have found no description.
static bool fill(void *context, const char *partial, struct text *why)
{
    const struct restoring *restoring = context;
    struct backup_target *target = restoring->target;
    return backup_target_open(target, partial) &&
           series_restore(restoring->series, restoring->last, target) &&
           (!restoring->is_library || library_unpack(partial, why)) &&
           (!restoring->is_copy || restoring->is_library ||
            (target->salvages && faccessat(target->folder, VM_DESCRIPTION, F_OK, 0) != 0) ||
            renew_identity(partial, why));
}

static void warn_of_same_uuid(const struct vm *vm, const struct remarks *remarks)
{
    static const uint8_t none[HARDWARE_UUID_BYTES];
    CLEANUP_FREE struct vm *other = memory_new(sizeof(*other));
    const uint8_t *uuid = vm->machine.hardware.uuid;
    CLEANUP_PATHS struct paths all = {.count = 0};
    TEXT(ignored, 1); // the warning is about the VMs that can be read
    if (memcmp(uuid, none, sizeof(none)) != 0)
        vm_names_list(NULL, &all, &ignored);
    for (size_t i = 0; i < all.count; i++) {
        if (!vm_load(other, all.each[i], &ignored))
            continue;
        if (strcmp(other->directory, vm->directory) != 0 &&
            memcmp(other->machine.hardware.uuid, uuid, sizeof(none)) == 0)
            remark_warning(remarks,
                           "%s has the same UUID as %s, so licenses and inventories "
                           "take them for one VM; restore it as a copy to keep both",
                           vm->name, other->name);
        vm_unload(other);
    }
}

static void warn_of_identity(const char *directory, const struct remarks *remarks)
{
    CLEANUP_FREE struct vm *vm = memory_new(sizeof(*vm));
    TEXT(why, WHY_BYTES);
    if (!vm_load(vm, directory, &why)) // a salvage has said that the description is lost
        return;
    if (!card_pool_claim(vm, vm_id_find, &why))
        remark_warning(remarks, "%s cannot start yet: %s", vm->name, why.bytes);
    warn_of_same_uuid(vm, remarks);
    vm_unload(vm);
}

bool restore_from_catalog(const struct restore_catalog_wish *wish, const struct remarks *remarks,
                          struct text *why)
{
    REPOSITORY(repository);
    SERIES(series);
    char directory[PATH_MAX];
    CLEANUP_TARGET struct backup_target target = {.why = why, .salvages = wish->salvages};
    struct restoring restoring = {.series = &series, .target = &target, .is_copy = wish->is_copy};
    if (!repository_open(&repository, wish->place, REPOSITORY_USE, why) ||
        !series_find(&series, &repository, wish->backup, &restoring.last, why) ||
        !resolve_new(wish->name, directory, why))
        return false;
    restoring.is_library = library_is_stand_in(json_text(series.catalog, "directory"), NULL);
    command_event_note_vm(directory);
    if (!remains_make_directory(directory, fill, &restoring, why))
        return fail_reading(&series, restoring.last, &target);
    if (restoring.is_library) {
        remark_note(remarks, "restored backup %s of the library as %s", wish->backup, directory);
        warn_all(&target.warnings, remarks);
        return true;
    }
    backup_mark_restored(directory, series.catalog, wish->is_copy, &target.warnings);
    warn_of_labels(directory, remarks);
    remark_note(remarks, "%s backup %s of %s as %s",
                is_damaged(&series, restoring.last) ? "salvaged" : "restored", wish->backup,
                json_text(series.catalog, "vm"), directory);
    warn_all(&target.warnings, remarks);
    warn_of_identity(directory, remarks);
    return true;
}
