// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/operations/delete.h"

#include <errno.h>

#include "base/cleanup.h"
#include "base/host/path_beneath.h"
#include "base/text.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/manage/dependents/dependents.h"
#include "hypervisor/manage/ha/protection.h"
#include "hypervisor/operations/change.h"
#include "hypervisor/operations/jobs.h"
#include "hypervisor/storage/disk_writers.h"
#include "hypervisor/storage/mirror.h"
#include "hypervisor/storage/moving/unused_disks.h"
#include "hypervisor/vm/catalog/delete_protection.h"
#include "hypervisor/vm/catalog/vm_disks.h"
#include "hypervisor/vm/catalog/vm_id.h"
#include "hypervisor/vm/catalog/vm_transfer.h"
#include "hypervisor/vm/catalog/vm_uses.h"
#include "hypervisor/vm/disk_exports.h"
#include "hypervisor/vm/machine_files.h"
#include "hypervisor/vm/vm_labels.h"
#include "hypervisor/vm/vm_remains.h"

static bool check_not_written(const struct vm *vm, struct text *why)
{
    const char *written = disk_find_written(vm);
    if (written != NULL)
        text_fail(why, CODE_FILE_IN_USE,
                  "%s: another program, such as QEMU, has this disk open for writing", written);
    return written == NULL;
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

struct deletion {
    struct jobs_owner owner;
    bool is_committed;
};

// If the command is killed here, what remains of the directory still tells whose jobs are left.
static void drop_jobs(void *context)
{
    struct deletion *deletion = context;
    TEXT(ignored, 1); // it is repeated when the files have made room
    deletion->is_committed = true;
    jobs_drop(&deletion->owner, &ignored);
}

// The labels' lock keeps `lunvm protect` from succeeding for a VM that goes all the same.
static bool remove_directory(const struct vm *vm, struct deletion *deletion, struct text *why)
{
    const struct machine_removal removal = {vm->lock >= 0, drop_jobs, deletion};
    CLEANUP_CLOSE int lock = removal.is_locked ? vm_labels_lock(vm, why) : -1;
    return (!removal.is_locked || (lock >= 0 && delete_protection_check_vm(vm, why))) &&
           machine_directory_remove_vm(vm->directory, &removal, why);
}

// Nothing that is kept for the VM elsewhere goes before the commit, which may still be refused.
bool delete_run(struct vm *vm, bool skips_ha, const struct remarks *remarks, struct text *why)
{
    CHANGE_SCOPE(vm);
    CLEANUP_PROTECTION struct protection protection = {.resource = NULL};
    struct persistent_id id = {.text = ""};
    struct deletion deletion = {.owner = {vm->directory, id.text, .has_untied = true}};
    TEXT(ignored, 1); // jobs_drop goes by the path then
    TEXT(left, 2 * PATH_MAX);
    if (!(skips_ha || protection_open(&protection, vm, why)) ||
        !delete_protection_check_vm(vm, why) || !vm_take_to_delete(vm, why) ||
        !vm_uses_check_unshared(vm, why) || !disk_exports_prove_idle(vm, why) ||
        !check_not_written(vm, why) || !vm_disks_return_all(vm, why))
        return false;
    discard_storage_moves(vm);
    (void)persistent_id_read_path(vm->directory, &id); // a VM without one is deleted too
    jobs_prepare(vm, &ignored);
    bool is_done = remove_directory(vm, &deletion, why);
    if (!deletion.is_committed)
        return false;
    dependents_drop(vm, &id, skips_ha, &left);
    vm_transfers_abandon(id.text);
    jobs_drop(&deletion.owner, &left);
    if (left.length > 0)
        remark_problem(remarks, "%s was deleted, but not %s", vm->name, left.bytes);
    return is_done;
}

// The old directory of a VM that has moved away is removed in the same way, and has its ID too.
void delete_left_jobs(const char *directory, const struct remarks *remarks)
{
    char real[PATH_MAX], name[NAME_MAX + 1], folder[PATH_MAX];
    struct persistent_id id;
    TEXT(partial, PATH_MAX + 16);
    TEXT(former, 2 * PATH_MAX);
    TEXT(search, 2 * PATH_MAX);
    TEXT(left, 2 * PATH_MAX);
    machine_directory_name_partial(directory, &partial);
    if (persistent_id_read_path(partial.bytes, &id) != 0 ||
        vm_id_find(id.text, NULL, real, &search) || search.code != CODE_NO_VM)
        return;
    CLEANUP_CLOSE int parent = path_named_parent(directory, name);
    if (parent < 0 || path_of_found(parent, folder) != 0)
        return; // the caller fails in the same way
    text_add(&former, "%s/%s", folder, name);
    if (!jobs_drop(&(struct jobs_owner){.directory = former.bytes, .id = id.text}, &left))
        remark_problem(remarks, "%s was deleted, but not %s", name, left.bytes);
}

bool delete_remains(const char *directory, const struct remarks *remarks, struct text *why)
{
    if (!vm_uses_check_none(&(struct vm_uses_query){.path = directory}, why))
        return false;
    delete_left_jobs(directory, remarks);
    return vm_remains_remove(directory, why);
}

// `lock` is the result of disk_lock_to_delete. A user may delete a file that she cannot write.
static bool check_idle(const char *path, int lock, struct text *why)
{
    if (!vm_uses_check_none(&(struct vm_uses_query){.path = path}, why))
        return false;
    if (disk_exports_find_claim(path) == 0 && lock != -EAGAIN &&
        (lock >= 0 || !disk_is_written(path)))
        return true;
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
    TEXT(ignored, 1); // a file that is gone leaves the list by itself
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
    const struct vm_disks_change change = {.released = disk->path};
    if (keeps_file) {
        unused_disk_free_unless_offered(vm, disk->path);
        return vm_disks_record(vm->directory, &change, why);
    }
    if (!unused_disk_free(vm, disk->path, why))
        return false;
    if (!remove_disk(vm, disk->path, runner.is_running, why))
        return false;
    // Without `released`: a revert may have brought the disk back by now.
    vm_disks_record(vm->directory, &(struct vm_disks_change){.released = NULL}, &ignored);
    return true;
}
