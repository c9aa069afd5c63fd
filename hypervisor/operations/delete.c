// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/operations/delete.h"

#include <errno.h>

#include "base/cleanup.h"
#include "base/text.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/manage/dependents/dependents.h"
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

// The labels' lock keeps `lunvm protect` from succeeding for a VM that goes all the same.
static bool remove_directory(const struct vm *vm, struct text *why)
{
    if (vm->lock < 0)
        return machine_directory_remove_unlocked(vm->directory, why);
    CLEANUP_CLOSE int lock = vm_labels_lock(vm, why);
    return lock >= 0 && delete_protection_check_vm(vm, why) &&
           machine_directory_remove(vm->directory, why);
}

bool delete_run(struct vm *vm, bool skips_ha, struct text *why)
{
    struct persistent_id id = {.text = ""};
    TEXT(ignored, 1); // jobs_drop goes by the path then
    if (!delete_protection_check_vm(vm, why) || !vm_take_to_delete(vm, why) ||
        !vm_uses_check_unshared(vm, why) || !disk_exports_prove_idle(vm, why) ||
        !check_not_written(vm, why) || !vm_disks_return_all(vm, why))
        return false;
    discard_storage_moves(vm);
    (void)persistent_id_read_path(vm->directory, &id); // a VM without one is deleted too
    jobs_prepare(vm, &ignored);
    // If the command is killed once the directory is gone, its repeat no longer knows the VM.
    jobs_drop(vm, id.text, &ignored);
    if (!remove_directory(vm, why))
        return false;
    dependents_drop(vm, &id, skips_ha, why);
    vm_transfers_abandon(id.text);
    jobs_drop(vm, id.text, why); // those that were added meanwhile, or have resisted
    return true;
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
        unused_disk_free_unless_offered(vm, disk->path, &ignored);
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
