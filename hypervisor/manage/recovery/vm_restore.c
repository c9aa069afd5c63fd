// SPDX-License-Identifier: Apache-2.0
// Restores the VMs of a recovery, with their old IDs.
#include <inttypes.h>
#include <libgen.h>
#include <string.h>
#include <sys/statvfs.h>
#include <sys/xattr.h>

#include "base/cleanup.h"
#include "base/host/path_beneath.h"
#include "base/json.h"
#include "base/memory.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/manage/backup/backup_mark.h"
#include "hypervisor/manage/recovery/steps.h"
#include "hypervisor/vm/card_pool.h"
#include "hypervisor/vm/catalog/vm_id.h"
#include "hypervisor/vm/machine_files.h"
#include "hypervisor/vm/vm_labels.h"

// "VM-ID TIME": a rehearsal has restored that VM from a backup of that time.
#define REHEARSED "trusted.lunvm.rehearsed"

enum { SIZE_BYTES = 32, REHEARSED_BYTES = PERSISTENT_ID_BYTES + 32, DECIMAL = 10 };

struct attempt {
    const struct recovery *recovery;
    const struct lost_vm *vm;
    struct series *series;
    size_t index;
    struct backup_target *target;
    uint64_t time; // of the backup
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
        uint64_t bytes = find_need(recovery, volume);
        struct statvfs space;
        TEXT(needed, SIZE_BYTES);
        TEXT(available, SIZE_BYTES);
        if (statvfs(volume, &space) != 0) {
            text_fail(why, code_of_errno(errno), "%s: %s", volume, strerror(errno));
            return false;
        }
        if (bytes <= space.f_bavail * space.f_frsize)
            continue;
        text_add_size(&needed, bytes);
        text_add_size(&available, space.f_bavail * space.f_frsize);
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
    text_add(&value, "%s %" PRIu64, attempt->vm->id.text, attempt->time);
    if (fsetxattr(folder, REHEARSED, value.bytes, value.length, 0) == 0 && fsync(folder) == 0)
        return true;
    text_fail(why, code_of_errno(errno), "cannot record the rehearsal: %s", strerror(errno));
    return false;
}

void recovery_check_rehearsed(const struct recovery *recovery, struct lost_vm *vm)
{
    const struct recovery_wish *wish = recovery->wish;
    const struct lost_backup *best = vm->backups;
    char value[REHEARSED_BYTES] = "";
    if (getxattr(vm->directory, REHEARSED, value, sizeof(value) - 1) < 0 ||
        strncmp(value, vm->id.text, PERSISTENT_ID_BYTES - 1) != 0)
        return;
    while (!best->is_good && best + 1 < vm->backups + vm->count)
        best++;
    vm->is_stale = best->time > strtoull(value + PERSISTENT_ID_BYTES, NULL, DECIMAL);
    if (vm->is_stale)
        recovery_tell(wish->place.warn,
                      "a rehearsal has restored %s from an older backup than %s; to get that one, "
                      "delete the VM and repeat this command",
                      vm->directory, best->id);
    else if (wish->takes_over && !wish->is_dry_run)
        (void)removexattr(vm->directory, REHEARSED); // later backups are its own
}

// The IDs of its disks follow from its own.
static bool fill(void *context, const char *partial, struct text *why)
{
    const struct attempt *attempt = context;
    struct backup_target *target = attempt->target;
    if (!backup_target_open(target, partial) ||
        !series_restore(attempt->series, attempt->index, target))
        return false;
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

static void claim_addresses(const struct recovery *recovery, const char *directory)
{
    CLEANUP_FREE struct vm *vm = memory_new(sizeof(*vm));
    TEXT(why, SERIES_WHY_BYTES);
    bool is_loaded = vm_load(vm, directory, &why);
    if (!is_loaded || !card_pool_claim(vm, vm_id_find, &why))
        recovery_tell(recovery->wish->place.warn, "%s cannot start yet: %s", directory, why.bytes);
    if (is_loaded)
        vm_unload(vm);
}

// The damage may lie in the base of other backups.
static void note_damage(struct lost_vm *vm, const struct series *series)
{
    CLEANUP_FREE struct retention_backup *all = series_summarize(series);
    for (struct lost_backup *backup = vm->backups; backup < vm->backups + vm->count; backup++) {
        size_t index = series_index_of(series, backup->id);
        if (strcmp(backup->series, series->id) == 0)
            backup->is_good &= index < series_count(series) && retention_is_good(all, index);
    }
}

static bool restore(const struct recovery *recovery, struct lost_vm *vm,
                    const struct lost_backup *backup, struct text *why)
{
    SERIES(series);
    CLEANUP_TARGET struct backup_target target = {.why = why};
    if (!series_open(&series, recovery->repository, backup->series, false, why) ||
        !make_parent(recovery, vm->directory, why))
        return false;
    struct attempt attempt = {recovery, vm,          &series, series_index_of(&series, backup->id),
                              &target,  backup->time};
    if (attempt.index == series_count(&series)) {
        text_fail(why, CODE_NO_BACKUP, "its backup %s was deleted meanwhile", backup->id);
        return false;
    }
    vm->exists = machine_directory_make(vm->directory, fill, &attempt, why);
    if (!vm->exists) {
        note_damage(vm, &series);
        return false;
    }
    for (size_t i = 0; i < target.warnings.count; i++)
        recovery_tell(recovery->wish->place.warn, "%s: %s", vm->directory, target.warnings.each[i]);
    claim_addresses(recovery, vm->directory);
    return true;
}

static void report(const struct recovery *recovery, const struct lost_vm *vm,
                   const struct lost_backup *used)
{
    const struct recovery_wish *wish = recovery->wish;
    recovery_tell(wish->place.say, "%s %s from backup %s",
                  wish->is_dry_run ? "would restore" : "restored", vm->directory, used->id);
    for (const struct lost_backup *other = used + 1; other < vm->backups + vm->count; other++) {
        if (!other->is_good || other->time <= used->time)
            continue;
        recovery_tell(wish->place.warn, "%s has the newer backup %s, %s", vm->directory, other->id,
                      other->is_partial ? "whose job excludes a disk"
                                        : "which no known job of that cluster has made");
        return;
    }
}

// Only damage is a reason for an older backup. After any other failure a repeat gets the newest.
static bool restore_best(const struct recovery *recovery, struct lost_vm *vm, struct text *why)
{
    for (const struct lost_backup *backup = vm->backups; backup < vm->backups + vm->count;
         backup++) {
        if (backup->is_good && (recovery->wish->is_dry_run || restore(recovery, vm, backup, why))) {
            report(recovery, vm, backup);
            return true;
        }
        if (backup->is_good)
            return false;
        recovery_tell(recovery->wish->place.warn, "skipped the damaged backup %s of %s%s%s",
                      backup->id, vm->directory, why->length > 0 ? ": " : "", why->bytes);
        text_init(why, why->bytes, why->capacity);
    }
    text_add(
        why,
        "all its backups are damaged; `lunvm catalog restore --salvage` restores what is intact");
    return false;
}

void recovery_restore_vm(struct recovery *recovery, struct lost_vm *vm)
{
    const struct recovery_wish *wish = recovery->wish;
    TEXT(why, SERIES_WHY_BYTES);
    if (vm->exists) {
        recovery_tell(wish->place.say, "kept %s, which exists already", vm->directory);
        if (wish->takes_over && !wish->is_dry_run &&
            !set_autostart(vm->directory, vm->id.text, true, &why))
            recovery_tell(wish->place.warn, "cannot check its autostart: %s", why.bytes);
    } else if (restore_best(recovery, vm, &why)) {
        recovery->restored_count++;
    } else {
        recovery->failed_count++;
        recovery_tell(wish->place.warn, "cannot restore %s: %s", vm->directory, why.bytes);
    }
}
