// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/storage/moving/relocation.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "base/cleanup.h"
#include "base/host/path_beneath.h"
#include "base/json.h"
#include "base/memory.h"
#include "base/text.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/vm/catalog/vm_transfer.h"
#include "hypervisor/vm/status/run_record.h"
#include "hypervisor/vm/vm.h"
#include "hypervisor/vm/vm_record.h"

// --- the paths in a description ------------------------------------------------------------------

struct path_places {
    const char **each[MACHINE_DISKS_MAX + MACHINE_CDROMS_MAX + 4];
    unsigned count;
};

static struct path_places places_of(struct vm *vm)
{
    struct boot_options *boot = &vm->machine.boot;
    struct path_places places = {{&boot->kernel, &boot->initrd, &boot->firmware, &boot->uefi_code},
                                 4};
    for (unsigned i = 0; i < MACHINE_CDROMS_MAX; i++)
        places.each[places.count++] = &vm->machine.cdroms[i].file;
    for (unsigned i = 0; i < vm->disk_count; i++)
        places.each[places.count++] = &vm->disks[i];
    return places;
}

// NULL: the file stays where it is. `names` may be NULL.
static const char *name_after(const struct vm *vm, struct json_object *names, const char *path)
{
    const char *name = path != NULL ? json_string(names, path) : NULL;
    return name != NULL || path == NULL ? name : vm_inside(vm, path);
}

// Those inside the directory have relative names already.
static void rename_pending(struct vm *vm, struct json_object *names)
{
    for (const char *const *member = vm_file_members; *member != NULL; member++) {
        char path[VM_PATH_BYTES];
        const char *name =
            vm_pending_find_file(vm, *member, path) ? json_string(names, path) : NULL;
        if (name != NULL)
            vm_pending_set(vm, *member, json_object_new_string(name));
    }
}

static void set_directory(struct vm *vm, const char *directory)
{
    text_copy(vm->directory, sizeof(vm->directory), directory);
    vm->name = strrchr(vm->directory, '/') + 1;
}

static void rebase(struct vm *vm, const char *directory, struct json_object *names)
{
    const struct path_places places = places_of(vm);
    for (unsigned i = 0; i < places.count; i++) {
        const char *name = name_after(vm, names, *places.each[i]);
        TEXT(path, 2 * PATH_MAX);
        if (name == NULL)
            continue;
        text_add(&path, "%s/%s", directory, name);
        vm_forget(vm, *places.each[i]);
        *places.each[i] = vm_keep(vm, path.bytes);
    }
    rename_pending(vm, names);
    set_directory(vm, directory);
    if (vm->machine.name != NULL)
        vm->machine.name = vm->name;
}

// --- on its volume -------------------------------------------------------------------------------

static bool sync_directory(int directory)
{
    CLEANUP_CLOSE int file = path_beneath_open(directory, ".", O_RDONLY | O_DIRECTORY, 0);
    return file >= 0 && fsync(file) == 0;
}

static const char *explain(int error)
{
    if (error == EXDEV)
        return "it is on another volume or in another quota project; use `lunvm relocate`";
    if (error == EINVAL)
        return "it is inside the VM's own directory";
    return error == EEXIST ? "it already exists" : path_beneath_error_text(-error);
}

// The VM has its new name even if that is not durable yet.
bool relocation_rename(struct vm *vm, const char *target, struct text *why)
{
    char from_name[NAME_MAX + 1], to_name[NAME_MAX + 1], parent[PATH_MAX];
    TEXT(real, PATH_MAX);
    CLEANUP_CLOSE int from = path_named_parent(vm->directory, from_name);
    CLEANUP_CLOSE int to = from >= 0 ? path_named_parent(target, to_name) : from;
    if (to >= 0 && path_of_found(to, parent) == 0) {
        text_add(&real, "%s/%s", parent, to_name);
        errno = ENAMETOOLONG;
    }
    if (real.length == 0 || real.truncated ||
        renameat2(from, from_name, to, to_name, RENAME_NOREPLACE) != 0) {
        text_add(why, "cannot rename %s to %s: %s", vm->name, target, explain(errno));
        return false;
    }
    rebase(vm, real.bytes, NULL);
    (void)(sync_directory(to) && sync_directory(from));
    return true;
}

// --- to another volume ---------------------------------------------------------------------------

// `staged` borrows the strings of `vm`, and gets the lock.
static bool enter_stage(struct vm *staged, const struct vm *vm, const struct vm_transfer *transfer,
                        const struct vm_runner *runner, struct text *why)
{
    if (!vm_find(staged, transfer->stage, why))
        return false;
    uint64_t inode = staged->inode;
    *staged = *vm;
    staged->inode = inode;
    staged->lock = -1;
    set_directory(staged, transfer->stage);
    const struct path_places places = places_of(staged);
    for (unsigned i = 0; i < places.count; i++)
        *places.each[i] = name_after(vm, transfer->names, *places.each[i]) ?: *places.each[i];
    if (runner == NULL)
        return vm_lock(staged, why);
    vm_lock_again(staged, runner);
    if (staged->lock < 0)
        text_fail(why, code_of_errno(errno), "%s: cannot lock it: %s", transfer->stage,
                  strerror(errno));
    return staged->lock >= 0;
}

// `names` has each disk that the VM owns, but for those on other storage.
static bool carry_records(const struct vm *vm, const struct vm_transfer *transfer,
                          struct disk_records *records, struct text *why)
{
    if (!vm_record_read(vm, NULL, records, why))
        return false;
    vm_record_complete(vm, records);
    json_object_object_foreach(transfer->names, path, name)
    {
        disk_records_move(records, path, json_object_get_string(name));
    }
    for (size_t i = 0; i < records->count; i++) // none is detached
        records->each[i].is_attached = false;
    text_copy(records->directory, sizeof(records->directory), transfer->stage);
    return true;
}

bool relocation_commit(struct vm *vm, const struct vm_transfer *transfer,
                       const struct vm_runner *runner, struct text *why)
{
    CLEANUP_FREE struct vm *staged = memory_new(sizeof(*staged));
    DISK_RECORDS(records);
    if (strcmp(vm->directory, transfer->source) != 0) {
        text_fail(why, CODE_BUSY, "another command has renamed or moved this VM, to %s",
                  vm->directory);
        return false;
    }
    if (!carry_records(vm, transfer, &records, why) ||
        !enter_stage(staged, vm, transfer, runner, why))
        return false;
    run_record_set_protected(staged, run_record_is_protected(vm));
    if (runner != NULL)
        run_record_begin(staged, runner);
    json_object_get(staged->pending);
    rename_pending(staged, transfer->names);
    CLEANUP_JSON struct json_object *pending = staged->pending;
    (void)pending;
    if (!vm_record_save(staged, records.is_earlier ? NULL : &records, why) ||
        !vm_transfer_commit(transfer, why)) {
        close(staged->lock);
        return false;
    }
    close(vm->lock);
    vm->lock = staged->lock;
    vm->inode = staged->inode;
    rebase(vm, transfer->target, transfer->names);
    return true;
}
