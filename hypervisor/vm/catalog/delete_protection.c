// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/vm/catalog/delete_protection.h"

#include <libgen.h>
#include <string.h>
#include <sys/stat.h>

#include "base/cleanup.h"
#include "base/memory.h"
#include "base/text.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/vm/catalog/vm_disks.h"
#include "hypervisor/vm/catalog/vm_id.h"
#include "hypervisor/vm/record/disk_owner.h"
#include "hypervisor/vm/vm_labels.h"

#define ADVICE "is protected from deletion; lift that with `lunvm protect %s --off`"

bool delete_protection_check_vm(const struct vm *vm, struct text *why)
{
    struct vm_labels labels;
    if (!vm_labels_read(vm, &labels, why))
        return false;
    if (labels.has_delete_protection)
        text_fail(why, CODE_DELETE_PROTECTED, "%s " ADVICE, vm->name, vm->name);
    return !labels.has_delete_protection;
}

static bool is_file(const char *path, const struct stat *file)
{
    struct stat found;
    return stat(path, &found) == 0 && found.st_dev == file->st_dev && found.st_ino == file->st_ino;
}

static bool check_disks(const struct vm *vm, const char *path, const struct stat *file,
                        struct text *why)
{
    VM_DISKS(disks);
    if (!vm_disks_read(vm, &disks, why))
        return false;
    for (size_t i = 0; i < disks.count; i++) {
        if (is_file(disks.each[i].path, file)) {
            text_fail(why, CODE_DELETE_PROTECTED, "%s is a disk of %s, which " ADVICE, path,
                      vm->name, vm->name);
            return false;
        }
    }
    return true;
}

// `directory` need not be a VM's.
static bool check_owner(const char *directory, const char *path, const struct stat *file,
                        struct text *why)
{
    CLEANUP_FREE struct vm *vm = memory_new(sizeof(*vm));
    struct vm_labels labels;
    if (!vm_find(vm, directory, why) || !vm_labels_read(vm, &labels, why))
        return false;
    if (!labels.has_delete_protection)
        return true;
    if (!vm_load(vm, directory, why))
        return false;
    bool is_free = check_disks(vm, path, file, why);
    vm_unload(vm);
    return is_free;
}

// An unused disk lies in its VM's directory, or has an attribute that names the VM.
bool delete_protection_check_file(const char *path, struct text *why)
{
    char directory[PATH_MAX];
    struct disk_owner owner;
    struct stat file;
    TEXT(problem, 2 * PATH_MAX);
    if (lstat(path, &file) != 0 || !S_ISREG(file.st_mode))
        return true;
    text_copy(directory, sizeof(directory), path);
    if (!check_owner(dirname(directory), path, &file, why))
        return false;
    if (!disk_owner_read(path, &owner))
        return true;
    if (vm_id_find(owner.vm, NULL, directory, &problem))
        return check_owner(directory, path, &file, why);
    if (problem.code != CODE_NO_VM)
        text_fail(why, problem.code, "cannot tell whether %s is protected from deletion: %s", path,
                  problem.bytes);
    return problem.code == CODE_NO_VM;
}
