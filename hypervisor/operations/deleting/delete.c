// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/operations/deleting/delete.h"

#include <errno.h>
#include <string.h>

#include "base/cleanup.h"
#include "base/memory.h"
#include "base/text.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/errors/failure.h"
#include "hypervisor/manage/dependents/dependents.h"
#include "hypervisor/manage/ha/ha_rules.h"
#include "hypervisor/manage/ha/protection.h"
#include "hypervisor/manage/settings/saved_jobs.h"
#include "hypervisor/operations/change.h"
#include "hypervisor/operations/jobs.h"
#include "hypervisor/storage/disk_writers.h"
#include "hypervisor/storage/mirror.h"
#include "hypervisor/storage/moving/unused_disks.h"
#include "hypervisor/vm/catalog/delete_protection.h"
#include "hypervisor/vm/catalog/vm_disks.h"
#include "hypervisor/vm/catalog/vm_id.h"
#include "hypervisor/vm/catalog/vm_remains.h"
#include "hypervisor/vm/catalog/vm_transfer.h"
#include "hypervisor/vm/catalog/vm_uses.h"
#include "hypervisor/vm/disk_exports.h"
#include "hypervisor/vm/machine_files.h"
#include "hypervisor/vm/record/disk_owner.h"
#include "hypervisor/vm/trash/trash.h"
#include "hypervisor/vm/vm_labels.h"

enum { WHY_BYTES = 2 * PATH_MAX };

static bool check_not_written(const struct vm *vm, struct text *why)
{
    for (unsigned i = 0; i < vm->disk_count; i++) {
        if (vm_inside(vm, vm->disks[i]) != NULL && !disk_check_unwritten(vm->disks[i], why))
            return false;
    }
    return true;
}

static void discard_storage_moves(const struct vm *vm)
{
    VM_DISKS(disks);
    TEXT(ignored, 1); // a damaged list must not keep the VM
    if (!vm_disks_read(vm, &disks, &ignored))
        return;
    for (unsigned i = 0; i < disks.count; i++)
        mirror_discard(disks.each[i].path, NULL);
}

// --- after the commit ----------------------------------------------------------------------------

// 1, 0, or -1 with a sentence in `why`.
static int is_hidden(const struct vm_job *job, struct text *why)
{
    TEXT(partial, PATH_MAX + 16);
    machine_directory_name_partial(job->directory, &partial);
    return vm_job_is_vm_at(job, partial.bytes, why);
}

// The same for a command that has not said so. A VM that is in neither of the two places may have
// moved to a volume that this host lacks.
static int has_committed(const struct vm_job *job, struct text *why)
{
    char directory[PATH_MAX];
    TRASH_ENTRIES(entries);
    if (vm_job_find_vm(job, directory, why)) // it may also have been restored
        return 0;
    if (why->code != CODE_NO_VM)
        return -1;
    text_init(why, why->bytes, why->capacity);
    int is_there = job->record.is_committed ? 1 : is_hidden(job, why);
    if (is_there != 0 || *job->volume == '\0')
        return is_there;
    bool is_listed = trash_list(job->volume, &entries, why);
    for (size_t i = 0; i < entries.count; i++)
        is_there |= strcmp(((struct trash_entry *)entries.items)[i].vm_id, job->record.vm_id) == 0;
    if (is_there)
        text_init(why, why->bytes, why->capacity);
    return is_there || is_listed ? is_there : -1;
}

static void add_cause(struct text *why, const char *label, const struct text *cause)
{
    if (cause->length > 0)
        text_fail(why, cause->code, "%s%s%s", why->length > 0 ? "; " : "", label, cause->bytes);
}

// The files come first, because the rest may need space.
bool delete_settle(struct vm_job *job, struct text *why)
{
    CLEANUP_FREE struct vm *recalled = memory_new(sizeof(*recalled));
    struct vm_job_record *record = &job->record;
    struct persistent_id id;
    TEXT(files, WHY_BYTES);
    TEXT(dependents, WHY_BYTES);
    TEXT(jobs, WHY_BYTES);
    TEXT(ignored, 1); // only a kill needs the record
    int is_committed = job->vm != NULL && record->is_committed ? 1 : has_committed(job, why);
    if (is_committed <= 0)
        return is_committed == 0;
    record->is_committed = true;
    vm_job_save(job, &ignored);
    vm_job_recall_vm(job, recalled);
    text_copy(id.text, sizeof(id.text), record->vm_id);
    text_copy(id.first, sizeof(id.first), record->vm_first);
    machine_directory_remove_hidden(job->directory, id.text, &files);
    dependents_drop(job->vm != NULL ? job->vm : recalled, &id, record->skips_ha, &dependents);
    vm_transfers_abandon(id.text);
    jobs_drop(&(struct jobs_owner){job->directory, job->volume, id, .has_untied = job->vm != NULL},
              &jobs);
    add_cause(why, "its files: ", &files);
    add_cause(why, "", &dependents);
    add_cause(why, "", &jobs);
    return why->length == 0;
}

// --- a VM ----------------------------------------------------------------------------------------

// What the VM gets back when it is restored; the caller's.
static struct json_object *collect_settings(const struct vm *vm, const struct remarks *remarks)
{
    struct json_object *settings = json_object_new_object();
    TEXT(jobs, WHY_BYTES);
    if (jobs_may_replicate(vm->directory) && !saved_replication_collect(settings, &jobs))
        remark_problem(remarks, "the trash does not keep the replication of %s: %s", vm->name,
                       jobs.bytes);
    saved_jobs_select(settings, vm->id);
    return settings;
}

// The VM goes to the trash if it has `settings` and there is no `obstacle`. The labels' lock keeps
// `lunvm protect` from succeeding for a VM that goes all the same.
static bool commit(const struct vm *vm, struct json_object *settings, struct text *obstacle,
                   struct text *why)
{
    bool is_locked = vm->lock >= 0;
    CLEANUP_CLOSE int lock = is_locked ? vm_labels_lock(vm, why) : -1;
    if ((is_locked && (lock < 0 || !delete_protection_check_vm(vm, why))) ||
        (settings != NULL && !trash_put(vm, settings, obstacle, why)))
        return false;
    return (settings != NULL && obstacle->length == 0) ||
           machine_directory_hide(vm->directory, is_locked, why);
}

// Nothing that is kept for the VM elsewhere goes before the commit, which may still be refused.
bool delete_run(struct vm *vm, const struct delete_wish *wish, bool *is_in_trash,
                const struct remarks *remarks, struct text *why)
{
    CHANGE_SCOPE(vm);
    CLEANUP_PROTECTION struct protection protection = {.resource = NULL};
    VM_JOB(job);
    TEXT(ignored, 1); // jobs_drop goes by the path then
    TEXT(obstacle, WHY_BYTES);
    TEXT(rules, WHY_BYTES);
    TEXT(left, 3 * WHY_BYTES);
    job.record.skips_ha = wish->skips_ha;
    if (!(wish->skips_ha || protection_open(&protection, vm, why)) ||
        !delete_protection_check_vm(vm, why) || !vm_take_to_delete(vm, why) ||
        !vm_uses_check_unshared(vm, why) || !disk_exports_prove_idle(vm, why) ||
        !check_not_written(vm, why) || !vm_disks_return_all(vm, why) ||
        !vm_job_begin(&job, VM_JOB_DELETE, vm, why))
        return false;
    discard_storage_moves(vm);
    jobs_prepare(vm, &ignored);
    if ((protection.resource != NULL ||
         (protection.cib.root != NULL && resources_is_excluded(&protection.cib, vm->directory))) &&
        !ha_rules_retire(vm->id, vm->directory, &rules))
        remark_problem(remarks, "the HA settings of %s may not return with it: %s", vm->name,
                       rules.bytes);
    CLEANUP_JSON struct json_object *settings =
        !wish->is_final && trash_admits(vm, remarks, &obstacle) ? collect_settings(vm, remarks)
                                                                : NULL;
    bool is_committed = job.record.is_committed = commit(vm, settings, &obstacle, why);
    bool is_settled = vm_job_end(&job, delete_settle, &left);
    if (!is_committed)
        return false;
    *is_in_trash = settings != NULL && obstacle.length == 0;
    if (obstacle.length > 0)
        remark_note(remarks, "%s was deleted for good, because %s", vm->name, obstacle.bytes);
    if (is_settled)
        return true;
    if (!*is_in_trash && vm_remains_exist(vm->directory))
        return failure(why, left.code, "%s was deleted, but not %s", vm->name, left.bytes);
    remark_problem(remarks, "%s was deleted, but not %s", vm->name, left.bytes);
    return true;
}

bool delete_remains(const char *directory, struct text *why)
{
    return vm_uses_check_none(&(struct vm_uses_query){.path = directory}, why) &&
           vm_remains_remove(directory, why);
}

// --- a disk --------------------------------------------------------------------------------------

// `lock` is the result of disk_lock_to_delete. A user may delete a file that she cannot write.
static bool check_idle(const char *path, int lock, struct text *why)
{
    if (!vm_uses_check_none(&(struct vm_uses_query){.path = path}, why))
        return false;
    if (disk_exports_find_claim(path) == 0 && lock != -EAGAIN)
        return lock >= 0 || disk_check_unwritten(path, why);
    text_fail(
        why, CODE_FILE_IN_USE,
        "%s: it is exported, being attached or being deleted, or a program has it open for writing",
        path);
    return false;
}

// A relocation of the running VM has the labels' lock from its last look at the disks until its
// commit. A disk that went meanwhile would return with the copy (rule 101).
static bool remove_disk(const struct vm *vm, const char *path, bool is_running, struct text *why)
{
    CLEANUP_CLOSE int labels = is_running ? vm_labels_lock(vm, why) : -1;
    if (is_running && labels < 0)
        return false;
    if (vm_id_has_left(vm)) {
        text_fail(why, CODE_BUSY, "%s: another command has moved or replaced this VM; try again",
                  vm->directory);
        return false;
    }
    CLEANUP_CLOSE int lock = disk_lock_to_delete(path);
    if (!check_idle(path, lock, why) || !vm_id_check_not_replaced(vm, vm->directory, why))
        return false;
    mirror_discard(path, NULL);
    return vm_id_unlink(vm, vm->directory, path, why);
}

bool delete_disk(struct vm *vm, const char *wish, bool keeps_file, struct text *why)
{
    VM_DISKS(disks);
    TEXT(ignored, 1); // the next change of the disks forgets this one too
    CHANGE_SCOPE(vm);
    struct vm_runner runner;
    if (!delete_protection_check_vm(vm, why))
        return false;
    vm_find_runner(vm, &runner);
    // Otherwise an attach or a revert could give it to the guest between the check and the unlink.
    if (!runner.is_running && !vm_take_to_delete(vm, why))
        return false;
    const struct vm_disk *disk =
        vm_disks_read(vm, &disks, why) ? vm_disks_select(&disks, wish, why) : NULL;
    if (disk == NULL)
        return false;
    if (disk->index >= 0 || (keeps_file && disk->place == VM_DISK_INSIDE)) {
        text_fail(why, CODE_FILE_IN_USE,
                  disk->index >= 0 ? "%s is attached; run `lunvm disk detach` first"
                                   : "%s is in the VM's directory; move the file elsewhere instead",
                  disk->path);
        return false;
    }
    if (keeps_file) {
        unused_disk_free_unless_offered(vm, disk->path);
        if (!disk_owner_remove(disk->path))
            return failure_of_errno(why, disk->path);
    } else if (!unused_disk_free(vm, disk->path, why) ||
               !remove_disk(vm, disk->path, runner.is_running, why)) {
        return false;
    }
    change_update_disks(vm, &ignored);
    return true;
}
