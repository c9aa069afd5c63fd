// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/vm/catalog/vm_disks.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/cleanup.h"
#include "base/host/mount_type.h"
#include "base/host/path_beneath.h"
#include "base/json.h"
#include "base/memory.h"
#include "base/text.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/vm/catalog/vm_id.h"
#include "hypervisor/vm/catalog/vm_uses.h"
#include "hypervisor/vm/record/disk_owner.h"
#include "hypervisor/vm/vm.h"
#include "hypervisor/vm/vm_parts.h"
#include "vhd/host/name.h"

void vm_disks_deinit(struct vm_disks *disks)
{
    free(disks->each);
    paths_deinit(&disks->lent);
    disk_records_deinit(&disks->records);
    *disks = (struct vm_disks){.count = 0};
}

// --- one disk ------------------------------------------------------------------------------------

static void find_place(const struct vm *vm, struct vm_disk *disk)
{
    struct stat file, directory;
    if (vm_holds(vm, disk->path))
        return;
    bool is_file = stat(disk->path, &file) == 0 && stat(vm->directory, &directory) == 0 &&
                   S_ISREG(file.st_mode) && !mount_type_is_foreign(disk->path);
    disk->place = is_file ? VM_DISK_OUTSIDE : VM_DISK_FOREIGN;
    disk->is_on_other_volume = is_file && file.st_dev != directory.st_dev;
}

static void add(const struct vm *vm, struct vm_disks *disks, const char *path, int index)
{
    struct disk_record *record = disk_records_get(&disks->records, path);
    disks->each = memory_resize(disks->each, disks->count + 1, sizeof(*disks->each));
    struct vm_disk *disk = &disks->each[disks->count];
    *disk = (struct vm_disk){.index = index, .is_seed = record->is_seed};
    text_copy(disk->id, sizeof(disk->id), record->id);
    text_copy(disk->path, sizeof(disk->path), path);
    find_place(vm, disk);
    if (disk->place == VM_DISK_OUTSIDE) {
        disk_records_choose_member(&disks->records, record, disks->count);
        text_copy(disk->member, sizeof(disk->member), record->member);
    }
    disks->count++;
}

// --- unused disks --------------------------------------------------------------------------------

static bool note_file(void *files, const struct vm_use *use)
{
    char real[PATH_MAX];
    paths_add(files, use->file);
    if (path_named_resolve(use->file, R_OK, real) == 0)
        paths_add(files, real);
    return true;
}

static bool is_record(const char *name)
{
    static const char *const names[] = {
        VM_STATE,         VM_LOCK,           VM_NOTES,    VM_UEFI_CODE, VM_UEFI_SECURE_CODE,
        VM_UEFI_SMM_CODE, VM_UEFI_VARIABLES, VM_TPM_STATE};
    const char *ending = strrchr(name, '.');
    for (size_t i = 0; i < sizeof(names) / sizeof(names[0]); i++) {
        if (strcmp(name, names[i]) == 0)
            return true;
    }
    return *name == '.' || (ending != NULL && strcmp(ending, ".json") == 0);
}

// The entries of the directory that the VM does not use.
static bool list_strays(const struct vm *vm, const struct paths *used, struct paths *strays,
                        struct text *why)
{
    struct dirent **entries = NULL;
    CLEANUP_CLOSE int folder = vm_open(vm, ".", O_PATH | O_DIRECTORY, 0);
    int count = folder >= 0 ? scandirat(folder, ".", &entries, NULL, alphasort) : -1;
    if (count < 0)
        text_fail(why, code_of_errno(errno), "%s: %s", vm->directory,
                  path_beneath_error_text(-errno));
    for (int i = 0; i < count; i++) {
        char path[VM_PATH_BYTES];
        vm_path(vm, entries[i]->d_name, path);
        if (entries[i]->d_type != DT_LNK && !is_record(entries[i]->d_name) &&
            !paths_have(used, path))
            paths_add(strays, path);
        free(entries[i]);
    }
    free((void *)entries);
    return count >= 0;
}

struct lending {
    const struct paths *used;
    const struct vm *vm;
    struct paths *lent;
};

static bool note_lent(void *context, const struct vm_use *use)
{
    const struct lending *lending = context;
    char path[VM_PATH_BYTES];
    vm_path(lending->vm, use->below, path);
    if (use->kind == VM_USE_DISK && *use->below != '.' && !paths_have(lending->used, path) &&
        !paths_have(lending->lent, use->below))
        paths_add(lending->lent, use->below);
    return true;
}

static bool add_unused_inside(const struct vm *vm, struct vm_disks *disks, const struct paths *used,
                              struct text *why)
{
    CLEANUP_PATHS struct paths strays = {.count = 0};
    struct lending lending = {used, vm, &disks->lent};
    if (!list_strays(vm, used, &strays, why) ||
        (strays.count > 0 &&
         !vm_uses_find(&(struct vm_uses_query){.path = vm->directory, .except = vm}, note_lent,
                       &lending, why)))
        return false;
    for (size_t i = 0; i < strays.count; i++) {
        const char *path = strays.each[i], *name = vm_inside(vm, path);
        struct disk_owner mark;
        if (paths_have(lending.lent, name))
            continue;
        if (disk_owner_read(path, &mark) && strcmp(mark.vm, disks->records.vm_id) != 0)
            paths_add(lending.lent, name);
        else if ((vhd_format_of_name(name) != VHD_FORMAT_AUTO ||
                  disk_records_find(&disks->records, name) != NULL) &&
                 vm_holds(vm, path))
            add(vm, disks, path, -1);
    }
    return true;
}

static bool is_disk_of_other(const void *context, const struct vm_use *use)
{
    (void)context;
    return use->kind == VM_USE_DISK;
}

// An earlier release, or `lunvm edit`, gives a disk to another VM without changing its attribute.
static bool add_unused_outside(const struct vm *vm, struct vm_disks *disks, struct paths *used,
                               struct text *why)
{
    for (size_t i = 0; i < disks->records.count; i++) {
        const char *path = disks->records.each[i].file;
        const struct vm_uses_query query = {.path = path, .except = vm, .counts = is_disk_of_other};
        struct disk_owner mark;
        TEXT(problem, 2 * PATH_MAX);
        if (*path != '/' || paths_have(used, path) || !disk_owner_read(path, &mark) ||
            strcmp(mark.vm, disks->records.vm_id) != 0)
            continue;
        paths_add(used, path);
        if (vm_uses_check_none(&query, &problem)) {
            add(vm, disks, path, -1);
        } else if (problem.code != CODE_FILE_IN_USE) {
            text_fail(why, problem.code, "%s", problem.bytes);
            return false;
        }
    }
    return true;
}

// --- all disks -----------------------------------------------------------------------------------

bool vm_disks_read(const struct vm *vm, struct vm_disks *disks, struct text *why)
{
    CLEANUP_PATHS struct paths used = {.count = 0};
    vm_disks_deinit(disks);
    if (!vm_record_read(vm, NULL, &disks->records, why))
        return false;
    for (unsigned i = 0; i < vm->disk_count; i++)
        add(vm, disks, vm->disks[i], (int)i);
    vm_uses_list(vm, note_file, &used);
    return add_unused_inside(vm, disks, &used, why) && add_unused_outside(vm, disks, &used, why);
}

bool vm_disks_are_plain(const struct vm_disks *disks)
{
    bool is_plain = disks->lent.count == 0;
    for (size_t i = 0; i < disks->count; i++)
        is_plain &= disks->each[i].place == VM_DISK_INSIDE;
    return is_plain;
}

const char *vm_disks_find_foreign(const struct vm *vm)
{
    for (unsigned i = 0; i < vm->disk_count; i++) {
        struct vm_disk disk = {.index = (int)i};
        text_copy(disk.path, sizeof(disk.path), vm->disks[i]);
        find_place(vm, &disk);
        if (disk.place == VM_DISK_FOREIGN)
            return vm->disks[i];
    }
    return NULL;
}

int vm_disks_find_seed(const struct vm *vm, struct text *why)
{
    DISK_RECORDS(records);
    bool is_read = *vm->directory == '\0' || vm_record_read(vm, NULL, &records, why);
    for (unsigned i = 0; i < vm->disk_count; i++) {
        if (disk_records_get(&records, vm->disks[i])->is_seed)
            return (int)i;
    }
    return is_read ? VM_SEED_NONE : VM_SEED_UNKNOWN;
}

const struct vm_disk *vm_disks_select(const struct vm_disks *disks, const char *wish,
                                      struct text *why)
{
    char id[PERSISTENT_ID_BYTES] = "", real[PATH_MAX] = "";
    const struct vm_disk *named[2] = {NULL, NULL};
    persistent_id_parse(wish, id);
    if (strchr(wish, '/') != NULL)
        path_named_resolve(wish, R_OK, real);
    for (size_t i = 0; i < disks->count; i++) {
        const struct vm_disk *disk = &disks->each[i];
        if (strcmp(disk->id, id) == 0 || strcmp(disk->path, wish) == 0 ||
            strcmp(disk->path, real) == 0)
            return disk;
        if (strcmp(strrchr(disk->path, '/') + 1, wish) == 0)
            named[named[0] != NULL] = disk;
    }
    if (named[1] != NULL)
        text_fail(why, CODE_AMBIGUOUS, "%s: two disks have this name; give the path, %s or %s",
                  wish, named[0]->path, named[1]->path);
    else if (named[0] == NULL)
        text_fail(why, CODE_NO_DEVICE, "%s: the VM has no such disk; `lunvm disk list` shows them",
                  wish);
    return named[1] == NULL ? named[0] : NULL;
}

int vm_disks_select_attached(const struct vm *vm, const char *wish, struct text *why)
{
    char id[PERSISTENT_ID_BYTES];
    DISK_RECORDS(records);
    if (!persistent_id_parse(wish, id))
        return vm_select_disk(vm, wish, why);
    if (!vm_record_read(vm, NULL, &records, why))
        return -1;
    for (unsigned i = 0; i < vm->disk_count; i++) {
        if (strcmp(disk_records_get(&records, vm->disks[i])->id, id) == 0)
            return (int)i;
    }
    return vm_select_disk(vm, wish, why);
}

// --- lent files ----------------------------------------------------------------------------------

bool vm_disks_return(const struct vm *vm, const char *lent, struct text *why)
{
    char path[VM_PATH_BYTES], directory[PATH_MAX];
    struct disk_owner mark;
    TEXT(problem, 2 * PATH_MAX);
    TEXT(name, NAME_MAX + 1);
    vm_path(vm, lent, path);
    if (strchr(lent, '/') != NULL || !disk_owner_read(path, &mark))
        return true;
    if (!vm_id_find(mark.vm, NULL, directory, &problem)) {
        if (problem.code != CODE_NO_VM)
            text_fail(why, problem.code, "%s", problem.bytes);
        return problem.code == CODE_NO_VM;
    }
    text_add(&name, "%.8s-%s", mark.disk, lent + (strlen(lent) > 200 ? strlen(lent) - 200 : 0));
    CLEANUP_CLOSE int from = vm_open(vm, ".", O_PATH | O_DIRECTORY, 0);
    CLEANUP_CLOSE int to = path_named_open(directory, O_RDONLY | O_DIRECTORY, 0);
    if (from >= 0 && to >= 0 && renameat2(from, lent, to, name.bytes, RENAME_NOREPLACE) == 0 &&
        fsync(to) == 0)
        return true;
    text_fail(
        why, CODE_FILE_IN_USE,
        "%s is an unused disk of %s, and cannot be moved there: %s; see `lunvm disk delete` and "
        "`lunvm disk release`",
        path, directory, path_beneath_error_text(-errno));
    return false;
}

bool vm_disks_return_all(const struct vm *vm, struct text *why)
{
    VM_DISKS(disks);
    bool is_done = vm_disks_read(vm, &disks, why);
    for (size_t i = 0; i < disks.lent.count && is_done; i++)
        is_done = vm_disks_return(vm, disks.lent.each[i], why);
    return is_done;
}

// --- with all disks inside -----------------------------------------------------------------------

void vm_disks_name_inside(const struct vm *vm, const struct vm_disk *disk, char name[PATH_MAX])
{
    char real[PATH_MAX];
    bool is_resolved =
        disk->place == VM_DISK_INSIDE && path_named_resolve(disk->path, R_OK, real) == 0;
    const char *path = is_resolved ? real : disk->path;
    text_copy(name, PATH_MAX,
              disk->place == VM_DISK_OUTSIDE ? disk->member : vm_inside(vm, path) ?: path);
}

struct json_object *vm_disks_gather(const struct vm *vm, struct vm_disks *disks,
                                    struct disk_records *gathered)
{
    CLEANUP_FREE struct vm *copy = memory_new(sizeof(*copy));
    *copy = *vm;
    vm_record_complete(vm, &disks->records);
    *gathered = disks->records;
    gathered->each = NULL;
    gathered->count = 0;
    for (const struct vm_disk *disk = disks->each; disk < disks->each + disks->count; disk++) {
        char name[PATH_MAX];
        vm_disks_name_inside(vm, disk, name);
        struct disk_record *record =
            disk_records_put(gathered, name, disk_records_find(&disks->records, disk->path));
        record->was_outside = disk->place == VM_DISK_OUTSIDE;
        *record->member = '\0';
        if (disk->index >= 0)
            copy->disks[disk->index] = record->file;
    }
    return gathered->is_earlier ? vm_describe(copy) : vm_record_encode(copy, gathered);
}
