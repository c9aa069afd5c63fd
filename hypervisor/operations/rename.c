// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/operations/rename.h"

#include <string.h>

#include "base/cleanup.h"
#include "base/host/clock.h"
#include "base/host/mount_type.h"
#include "base/json.h"
#include "base/text.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/manage/ha/protection.h"
#include "hypervisor/operations/change.h"
#include "hypervisor/operations/hold.h"
#include "hypervisor/operations/jobs.h"
#include "hypervisor/storage/disk_capacity.h"
#include "hypervisor/storage/moving/relocation.h"
#include "hypervisor/vm/catalog/vm_disks.h"
#include "hypervisor/vm/catalog/vm_transfer.h"
#include "hypervisor/vm/catalog/vm_uses.h"
#include "hypervisor/vm/disk_exports.h"
#include "hypervisor/vm/machine_files.h"
#include "hypervisor/vm/name_lock.h"
#include "hypervisor/vm/vm_labels.h"

// --- checks --------------------------------------------------------------------------------------

static bool stays_reachable(void *context, const struct vm_use *use)
{
    const struct vm *vm = context;
    const char *name = vm_inside(vm, use->file);
    if (use->kind != VM_USE_PARENT)
        return name == NULL || (strncmp(name, "../", 3) != 0 && strstr(name, "/../") == NULL);
    bool has_own_image = false;
    for (unsigned i = 0; i < vm->disk_count; i++)
        has_own_image |= disk_is_image(vm->disks[i]) && vm_inside(vm, vm->disks[i]) != NULL;
    return name != NULL || !has_own_image;
}

bool rename_check_reachable(const struct vm *vm, struct text *why)
{
    if (vm_uses_list(vm, stays_reachable, (void *)vm))
        return true;
    text_add(why,
             "%s cannot leave its folder: vm.json names a file with '..', or a disk has its parent "
             "in another directory; from there that would be another file",
             vm->name);
    return false;
}

// --- the rename ----------------------------------------------------------------------------------

// Whether a string of the description is a path that begins with the VM's directory.
// NOLINTNEXTLINE(misc-no-recursion): the parser limits the depth
static bool names_own_directory(const struct vm *vm, struct json_object *value)
{
    if (json_object_is_type(value, json_type_string))
        return vm_inside(vm, json_object_get_string(value)) != NULL;
    if (json_object_is_type(value, json_type_object)) {
        json_object_object_foreach(value, name, member)
        {
            (void)name;
            if (names_own_directory(vm, member))
                return true;
        }
    }
    for (size_t i = 0; i < json_length(value); i++) {
        if (names_own_directory(vm, json_at(value, i)))
            return true;
    }
    return false;
}

// A saved VM has no guest that could be waiting for its disks, and the proof would spoil its state.
// Saving the description makes the paths inside the directory relative.
static bool take(struct vm *vm, struct text *why)
{
    return vm_take_even_template(vm, why) &&
           (vm_is_saved(vm) || disk_exports_prove_idle(vm, why)) &&
           (!names_own_directory(vm, vm->json) || vm_save(vm, vm->directory, why));
}

// The supervisor renames the directory itself, so it never writes to the old path.
static bool rename_running(const struct vm *vm, const char *target, struct text *why)
{
    CLEANUP_JSON struct json_object *arguments = json_object_new_object();
    json_add_text(arguments, "target", target);
    json_add_text(arguments, "id", vm->id);
    return hold_call(vm, "rename", arguments, why);
}

// On a full volume, only a VM without labels can be renamed.
static bool note_rename(const struct vm *vm, struct text *why)
{
    struct vm_labels labels;
    CLEANUP_CLOSE int lock = vm_labels_lock(vm, why);
    if (lock < 0 || !vm_labels_read(vm, &labels, why))
        return false;
    labels.renamed_ms = (int64_t)clock_now_ms(CLOCK_REALTIME);
    TEXT(ignored, 1); // without labels, no permission shows the events of an earlier VM
    bool is_filed = labels.folder[0] != '\0' || labels.tag_count > 0;
    return vm_labels_write(vm, &labels, is_filed ? why : &ignored) || !is_filed;
}

static bool rename_directory(struct vm *vm, const char *target, struct vm_job *job, bool skips_ha,
                             struct text *why)
{
    struct name_lock lock;
    struct vm_runner runner;
    size_t folder_length = (size_t)(vm->name - vm->directory);
    bool stays_in_folder = strncmp(target, vm->directory, folder_length) == 0 &&
                           strchr(target + folder_length, '/') == NULL;
    vm_find_runner(vm, &runner);
    bool is_running = runner.is_running && runner.error == 0;
    if (!machine_directory_check_new(target, why) ||
        !(is_running ? hold_check_supervisor(vm, why) : take(vm, why)) ||
        !vm_uses_check_unshared(vm, why) || !(stays_in_folder || rename_check_reachable(vm, why)) ||
        !jobs_prepare(vm, why) || !vm_disks_return_all(vm, why) ||
        !rename_begin(job, VM_JOB_RENAME, vm, target, skips_ha, why) ||
        !name_lock_acquire(&lock, target, why))
        return false;
    bool is_done = note_rename(vm, why) && (is_running ? rename_running(vm, target, why)
                                                       : relocation_rename(vm, target, why));
    name_lock_release(&lock);
    return is_done;
}

void rename_warn_if_hidden(const struct vm *vm, const struct remarks *remarks)
{
    CLEANUP_PATHS struct paths volume = {.count = 0};
    mount_type_find_volume(vm->directory, &volume);
    size_t top = volume.count > 0 ? strlen(volume.each[0]) : 0;
    if (top > 0 && strncmp(vm->directory, volume.each[0], top) == 0 &&
        strstr(vm->directory + top, "/.") != NULL)
        remark_warning(remarks,
                       "%s is in a hidden directory, so no list has it, and no command keeps "
                       "its files for it",
                       vm->directory);
}

bool rename_begin(struct vm_job *job, enum vm_job_kind kind, const struct vm *vm,
                  const char *target, bool skips_ha, struct text *why)
{
    job->record.skips_ha = skips_ha;
    text_copy(job->record.destination, sizeof(job->record.destination), target);
    return vm_job_begin(job, kind, vm, why);
}

// Between the two renames of a move, the VM is in no place (vm_transfer.h).
static void complete_transfer(const struct vm_job *job)
{
    CLEANUP_PATHS struct paths volumes = {.count = 0};
    mount_type_list_volumes(&volumes);
    const char *volume = paths_find_holder(&volumes, job->record.destination);
    if (job->kind == VM_JOB_RELOCATE && job->vm == NULL && volume != NULL)
        vm_transfers_recover(volume);
}

// A move to the VM's own place can change which volumes it needs.
bool rename_settle(struct vm_job *job, struct text *why)
{
    char directory[PATH_MAX];
    complete_transfer(job);
    if (!vm_job_find_vm(job, directory, why))
        return why->code == CODE_NO_VM;
    bool is_in_place = strcmp(job->directory, job->record.destination) == 0 &&
                       (job->vm == NULL || job->record.is_committed);
    return (strcmp(directory, job->directory) == 0 && !is_in_place) ||
           jobs_follow(job->directory, directory, job->record.skips_ha, why);
}

void rename_end(struct vm_job *job, bool is_done, const struct remarks *remarks)
{
    struct vm renamed;
    char target[PATH_MAX];
    TEXT(why, 3 * PATH_MAX);
    if (job->vm == NULL) // it has not begun
        return;
    text_copy(target, sizeof(target), job->record.destination);
    job->record.is_committed = is_done;
    if (!vm_job_end(job, rename_settle, &why) && is_done)
        remark_warning(remarks, "these have not followed the VM yet: %s", why.bytes);
    if (is_done && vm_find(&renamed, target, &why))
        rename_warn_if_hidden(&renamed, remarks);
}

// A protected VM is changed only while Pacemaker can be told.
bool rename_run(struct vm *vm, const char *target, bool skips_ha, const struct remarks *remarks,
                struct text *why)
{
    CHANGE_SCOPE(vm);
    CLEANUP_PROTECTION struct protection protection = {.resource = NULL};
    VM_JOB(job);
    bool is_done = (skips_ha || protection_open(&protection, vm, why)) &&
                   rename_directory(vm, target, &job, skips_ha, why);
    rename_end(&job, is_done, remarks);
    return is_done;
}
