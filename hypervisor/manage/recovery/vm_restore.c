// SPDX-License-Identifier: Apache-2.0
// Restores the VMs of a recovery, with their old IDs.
#include <inttypes.h>
#include <libgen.h>
#include <string.h>
#include <sys/xattr.h>

#include "base/cleanup.h"
#include "base/host/path_beneath.h"
#include "base/json.h"
#include "base/memory.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/errors/failure.h"
#include "hypervisor/errors/remarks.h"
#include "hypervisor/manage/backup/backup_mark.h"
#include "hypervisor/manage/backup/library.h"
#include "hypervisor/manage/cluster/host_kvm.h"
#include "hypervisor/manage/cluster/start_checks.h"
#include "hypervisor/manage/host/host_fitness.h"
#include "hypervisor/manage/recovery/steps.h"
#include "hypervisor/operations/jobs.h"
#include "hypervisor/vm/card_pool.h"
#include "hypervisor/vm/catalog/vm_id.h"
#include "hypervisor/vm/job/remains.h"
#include "hypervisor/vm/machine_files.h"
#include "hypervisor/vm/trash/trash.h"
#include "hypervisor/vm/vm_drives.h"
#include "hypervisor/vm/vm_labels.h"

// "VM-ID STAMP": a rehearsal has restored that VM from a backup with that stamp.
#define REHEARSED "trusted.lunvm.rehearsed"

enum { SIZE_BYTES = 32, REHEARSED_BYTES = PERSISTENT_ID_BYTES + 32, DECIMAL = 10 };

struct attempt {
    const struct recovery *recovery;
    const struct lost_vm *vm;
    struct series *series;
    size_t index;
    struct backup_target *target;
    uint64_t stamp; // of the backup
};

// --- space ---------------------------------------------------------------------------------------

// What a killed attempt has left must not count as used.
static uint64_t find_need(const struct recovery *recovery, const char *volume)
{
    uint64_t bytes = 0;
    for (const struct lost_vm *vm = recovery->vms; vm < recovery->vms + recovery->count; vm++) {
        TEXT(ignored, 1); // the restore tries that again
        if (!vm->is_wanted || vm->exists ||
            paths_find_holder(&recovery->mounted, vm->directory) != volume)
            continue;
        if (!recovery->wish->is_dry_run &&
            machine_directory_check_unreserved(vm->directory, &ignored))
            machine_directory_remove_partial(vm->directory, &ignored);
        bytes += vm->backups->restored_bytes;
    }
    return bytes;
}

bool recovery_check_space(const struct recovery *recovery, struct text *why)
{
    for (size_t i = 0; i < recovery->mounted.count && !recovery->wish->ignores_space; i++) {
        const char *volume = recovery->mounted.each[i];
        uint64_t bytes = find_need(recovery, volume), free_bytes;
        TEXT(needed, SIZE_BYTES);
        TEXT(available, SIZE_BYTES);
        if (!trash_find_space(volume, bytes, recovery->wish->is_dry_run, &free_bytes))
            return failure_of_errno(why, volume);
        if (bytes <= free_bytes)
            continue;
        text_add_size(&needed, bytes);
        text_add_size(&available, free_bytes);
        text_fail(
            why, CODE_VOLUME_FULL,
            "the VMs need about %s on %s, which has %s free; use --volume, --vm or --ignore-space",
            needed.bytes, volume, available.bytes);
        return false;
    }
    return true;
}

// --- one VM --------------------------------------------------------------------------------------

// The setting counts only for the ID that it names. A rehearsal puts another there, by which a
// later take-over finds it.
static bool set_autostart(const char *directory, const char *id, bool is_on, struct text *why)
{
    CLEANUP_FREE struct vm *vm = memory_new(sizeof(*vm));
    struct vm_labels labels;
    char parked[PERSISTENT_ID_BYTES];
    persistent_id_derive(id, "rehearsal", parked);
    if (!vm_load(vm, directory, why))
        return false;
    CLEANUP_CLOSE int lock = vm_labels_lock(vm, why);
    bool is_done = lock >= 0 && vm_labels_read(vm, &labels, why);
    if (is_done && strcmp(labels.autostart.vm, is_on ? parked : id) == 0) {
        text_copy(labels.autostart.vm, sizeof(labels.autostart.vm), is_on ? id : parked);
        is_done = vm_labels_write(vm, &labels, why);
    }
    vm_unload(vm);
    return is_done;
}

static bool mark_rehearsed(const struct attempt *attempt, struct text *why)
{
    int folder = attempt->target->folder;
    TEXT(value, REHEARSED_BYTES);
    text_add(&value, "%s %" PRIu64, attempt->vm->id.text, attempt->stamp);
    if (fsetxattr(folder, REHEARSED, value.bytes, value.length, 0) == 0 && fsync(folder) == 0)
        return true;
    text_fail(why, code_of_errno(errno), "cannot record the rehearsal: %s", strerror(errno));
    return false;
}

// What this cluster has added to a series that it continues is no news.
static const struct lost_backup *find_newer(const struct recovery *recovery,
                                            const struct lost_vm *vm)
{
    for (const struct lost_backup *backup = vm->backups; backup < vm->backups + vm->count;
         backup++) {
        if (backup->is_good && backup->is_own == vm->backups->is_own && !backup->is_partial &&
            !backup->is_deleted && backup->stamp > vm->data_stamp &&
            !ledger_has(recovery, "series", backup->series))
            return backup;
    }
    return NULL;
}

void recovery_check_age(struct recovery *recovery, struct lost_vm *vm)
{
    const struct recovery_wish *wish = recovery->wish;
    char value[REHEARSED_BYTES] = "";
    bool is_rehearsed = getxattr(vm->directory, REHEARSED, value, sizeof(value) - 1) >= 0 &&
                        strncmp(value, vm->id.text, PERSISTENT_ID_BYTES - 1) == 0;
    vm->data_stamp = is_rehearsed ? strtoull(value + PERSISTENT_ID_BYTES, NULL, DECIMAL)
                                  : ledger_find_stamp(recovery, vm->id.text);
    const struct lost_backup *newer = vm->data_stamp != 0 ? find_newer(recovery, vm) : NULL;
    if (newer != NULL) {
        recovery_tell(wish->place.warn,
                      "%s has restored %s from an older backup than %s; to get that one, delete "
                      "the VM and repeat this command with --vm %s",
                      is_rehearsed ? "a rehearsal" : "an earlier recovery", vm->directory,
                      newer->id, vm->id.text);
    } else if (wish->takes_over && !wish->is_dry_run) {
        ledger_add_vm(recovery, vm);
        (void)removexattr(vm->directory, REHEARSED); // later backups are its own
    }
}

// The IDs of its disks follow from its own.
static bool fill(void *context, const char *partial, struct text *why)
{
    const struct attempt *attempt = context;
    struct backup_target *target = attempt->target;
    if (!backup_target_open(target, partial) ||
        !series_restore(attempt->series, attempt->index, target))
        return false;
    if (attempt->vm->is_library)
        return library_unpack(partial, why);
    errno = -persistent_id_give(target->folder, &attempt->vm->id);
    if (errno != 0 || fsync(target->folder) != 0) {
        text_fail(why, code_of_errno(errno), "cannot give it its ID: %s", strerror(errno));
        return false;
    }
    return attempt->recovery->wish->takes_over
               ? backup_mark_write(partial,
                                   json_text_or(attempt->series->catalog, "job", "unknown"), why)
               : mark_rehearsed(attempt, why) &&
                     set_autostart(partial, attempt->vm->id.text, false, why);
}

static bool make_parent(const struct recovery *recovery, const char *directory, struct text *why)
{
    char below[PATH_MAX];
    const char *volume = paths_find_holder(&recovery->mounted, directory);
    text_copy(below, sizeof(below), directory + strlen(volume) + 1);
    if (strchr(below, '/') == NULL)
        return true;
    CLEANUP_CLOSE int folder = path_named_open_folder(volume, dirname(below), true);
    if (folder < 0)
        text_fail(why, code_of_errno(errno), "cannot create its folder: %s",
                  path_beneath_error_text(-errno));
    return folder >= 0;
}

static void pass_on(void *wish, enum remark_kind kind, int code, const char *sentence)
{
    (void)kind, (void)code;
    ((const struct recovery_wish *)wish)->place.warn(sentence);
}

static bool is_lost_site(const struct recovery *recovery, struct json_object *answer)
{
    for (unsigned i = 0; i < json_count(answer, "hosts"); i++) {
        if (paths_have(&recovery->wish->lost,
                       json_object_get_string(json_element(answer, "hosts", i))))
            return true;
    }
    return false;
}

// The other site may run the VM, or have later data. A rehearsal restores no replication.
static bool check_site(const struct recovery *recovery, const struct lost_vm *vm, struct text *why)
{
    const struct remarks remarks = {pass_on, (void *)recovery->wish};
    bool writes = !recovery->wish->is_dry_run;
    CLEANUP_JSON struct json_object *answer =
        jobs_ask_site(vm->directory, writes ? "--recovered" : NULL);
    if (writes && is_lost_site(recovery, answer)) {
        json_object_put(answer);
        answer = jobs_ask_site(vm->directory, "--force");
    }
    if (!jobs_judge_site(vm->directory, answer, &remarks, why)) {
        if (why->code == CODE_SITE_UNCONFIRMED)
            text_add(why, ". If that site is lost, add --without %s",
                     json_object_get_string(json_element(answer, "hosts", 0)));
        return false;
    }
    uint64_t replica_time = json_number(answer, "state_time");
    if (vm->restored_time != 0 && replica_time > vm->restored_time)
        recovery_tell(recovery->wish->place.warn,
                      "the replica of %s is %" PRIu64
                      " s newer than its backup; promote or clone it at the "
                      "other site before you overwrite it",
                      vm->directory, replica_time - vm->restored_time);
    return true;
}

// This host stands for all, except that another may have the KVM that it lacks.
static bool can_start(const struct vm *vm, struct text *why)
{
    if (vm_is_template(vm->directory) || start_checks_pass(vm, START_OWN_FORECAST, why))
        return true;
    if (why->code != CODE_KVM || !host_kvm_is_anywhere())
        return false;
    text_init(why, why->bytes, why->capacity);
    return host_fitness_check_all_files(vm, why);
}

void recovery_check_start(struct recovery *recovery, const struct lost_vm *lost)
{
    const struct recovery_wish *wish = recovery->wish;
    CLEANUP_FREE struct vm *vm = memory_new(sizeof(*vm));
    TEXT(why, SERIES_WHY_BYTES);
    bool is_loaded = vm_load(vm, lost->directory, &why);
    // The site comes first, because that also keeps the VM off until the site has answered.
    if (!is_loaded || !check_site(recovery, lost, &why) ||
        !(wish->is_dry_run || card_pool_claim(vm, vm_id_find, &why)) || !can_start(vm, &why)) {
        recovery_tell(wish->place.warn, "%s cannot start yet: %s", lost->directory, why.bytes);
        recovery->failed_count++;
    }
    for (unsigned drive = 0; is_loaded && drive < MACHINE_CDROMS_MAX; drive++) {
        TEXT(how, SERIES_WHY_BYTES);
        if (vm_medium_is_lost(vm, drive, &how))
            recovery_tell(wish->place.warn, "%s will start with an empty drive: %s",
                          lost->directory, how.bytes);
    }
    if (is_loaded)
        vm_unload(vm);
}

// What could not be read earlier may only have been out of reach, so only this reading counts.
static void forget_damage(const struct series *series)
{
    for (size_t i = 0; i < series_count(series); i++)
        json_add_text(series_at(series, i), "problem", NULL);
}

// The damage may lie in the base of other backups.
static void note_damage(struct lost_vm *vm, const struct series *series)
{
    CLEANUP_FREE struct retention_backup *all = series_summarize(series);
    for (struct lost_backup *backup = vm->backups; backup < vm->backups + vm->count; backup++) {
        size_t index = series_index_of(series, backup->id);
        if (&backup->source->repository == series->repository &&
            strcmp(backup->series, series->id) == 0 && index < series_count(series))
            backup->damaged_count += !retention_is_good(all, index);
    }
}

static bool restore(const struct recovery *recovery, struct lost_vm *vm,
                    const struct lost_backup *backup, struct text *why)
{
    SERIES(series);
    CLEANUP_TARGET struct backup_target target = {.why = why};
    if (!series_open_all(&series, &backup->source->repository, backup->series, why) ||
        !make_parent(recovery, vm->directory, why))
        return false;
    struct attempt attempt = {recovery, vm,           &series, series_index_of(&series, backup->id),
                              &target,  backup->stamp};
    if (attempt.index == series_count(&series)) {
        text_fail(why, CODE_NO_BACKUP, "its backup %s was deleted meanwhile", backup->id);
        return false;
    }
    forget_damage(&series);
    vm->exists = remains_make_directory(vm->directory, fill, &attempt, why);
    if (!vm->exists) {
        note_damage(vm, &series);
        return false;
    }
    for (size_t i = 0; i < target.warnings.count; i++)
        recovery_tell(recovery->wish->place.warn, "%s: %s", vm->directory, target.warnings.each[i]);
    vm->data_stamp = backup->stamp;
    vm->restored_time = backup->time;
    return true;
}

static void report(const struct recovery *recovery, const struct lost_vm *vm,
                   const struct lost_backup *used)
{
    const struct recovery_wish *wish = recovery->wish;
    recovery_tell(wish->place.say, "%s %s from backup %s in %s",
                  wish->is_dry_run ? "would restore" : "restored", vm->directory, used->id,
                  used->source->repository.place.path);
    for (const struct lost_backup *other = used + 1; other < vm->backups + vm->count; other++) {
        if (!other->is_good || other->stamp <= used->stamp)
            continue;
        recovery_tell(wish->place.warn, "%s has the newer backup %s, %s", vm->directory, other->id,
                      other->is_deleted   ? "which was deleted"
                      : other->is_partial ? "whose job excludes a disk"
                                          : "which no known job of that cluster has made");
        return;
    }
}

// A share is read twice, as the reader of restic does by itself. A dry run goes by the catalog.
static bool is_damaged(const struct recovery *recovery, const struct lost_backup *backup)
{
    return recovery->wish->is_dry_run
               ? !backup->is_good
               : backup->damaged_count > (backup->source->repository.type == &share_repository);
}

// Only damage is a reason for an older backup. After any other failure a repeat gets the newest.
static bool restore_best(const struct recovery *recovery, struct lost_vm *vm, struct text *why)
{
    if (vm->obstacle != NULL) {
        text_add(why, "%s", vm->obstacle);
        return false;
    }
    for (const struct lost_backup *backup = vm->backups; backup < vm->backups + vm->count;
         backup++) {
        while (!is_damaged(recovery, backup)) {
            unsigned damaged_count = backup->damaged_count;
            text_init(why, why->bytes, why->capacity);
            if (recovery->wish->is_dry_run || restore(recovery, vm, backup, why)) {
                report(recovery, vm, backup);
                return true;
            }
            if (backup->damaged_count == damaged_count)
                return false;
        }
        recovery_tell(recovery->wish->place.warn, "skipped the damaged backup %s of %s%s%s",
                      backup->id, vm->directory, why->length > 0 ? ": " : "", why->bytes);
        text_init(why, why->bytes, why->capacity);
    }
    text_add(
        why,
        "all its backups%s are damaged; `lunvm catalog restore --salvage` restores what is intact",
        recovery->is_exact ? " of this generation" : "");
    return false;
}

void recovery_restore_vm(struct recovery *recovery, struct lost_vm *vm)
{
    const struct recovery_wish *wish = recovery->wish;
    TEXT(why, SERIES_WHY_BYTES);
    if (vm->exists && (wish->before != 0 || recovery->is_exact) && vm->data_stamp > vm->stamp) {
        recovery->failed_count++;
        recovery_tell(wish->place.warn,
                      "%s exists with data of a later backup; delete it, and repeat this command "
                      "with --vm %s",
                      vm->directory, vm->id.text);
    } else if (vm->exists) {
        recovery_tell(wish->place.say, "kept %s, which exists already", vm->directory);
        if (wish->takes_over && !wish->is_dry_run &&
            !set_autostart(vm->directory, vm->id.text, true, &why))
            recovery_tell(wish->place.warn, "cannot check its autostart: %s", why.bytes);
    } else if (restore_best(recovery, vm, &why)) {
        recovery->restored_count += !vm->is_library;
        ledger_add_vm(recovery, vm);
    } else {
        recovery->failed_count++;
        recovery_tell(wish->place.warn, "cannot restore %s: %s", vm->directory, why.bytes);
    }
}
