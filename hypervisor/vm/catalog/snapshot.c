// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/vm/catalog/snapshot.h"

#include <errno.h>
#include <fcntl.h>
#include <json-c/json.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "base/cleanup.h"
#include "base/host/path_beneath.h"
#include "base/text.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/vm/catalog/vm_uses.h"
#include "hypervisor/vm/disk_exports.h"
#include "hypervisor/vm/disk_serials.h"
#include "hypervisor/vm/machine_files.h"
#include "hypervisor/vm/program.h"
#include "hypervisor/vm/vm_access.h"

bool snapshot_is_name(const char *name)
{
    return strchr(".-", name[0]) == NULL && strchr(name, '/') == NULL &&
           strlen(name) < SNAPSHOT_NAME_BYTES;
}

void snapshot_path(const struct vm *vm, const char *name, const char *file,
                   char path[VM_PATH_BYTES])
{
    snprintf(path, VM_PATH_BYTES, "%s/" MACHINE_SNAPSHOTS "/%s/%s", vm->directory, name, file);
}

int snapshot_open(const struct vm *vm, const char *name, const char *file, int flags)
{
    char path[VM_PATH_BYTES];
    snapshot_path(vm, name, file, path);
    return vm_open(vm, vm_inside(vm, path), flags, 0);
}

bool snapshot_has(const struct vm *vm, const char *name, const char *file)
{
    CLEANUP_CLOSE int found =
        snapshot_open(vm, name, file, O_PATH | (*file == '\0' ? O_DIRECTORY : 0));
    return found >= 0;
}

static bool is_denied(const struct vm *vm, const char *name)
{
    CLEANUP_CLOSE int found = snapshot_open(vm, name, VM_DESCRIPTION, O_PATH);
    return found == -EACCES;
}

bool snapshot_find(const struct vm *vm, const char *name, struct text *why)
{
    bool is_there = snapshot_is_name(name) && snapshot_has(vm, name, VM_DESCRIPTION);
    if (!is_there && snapshot_is_name(name) && is_denied(vm, name))
        text_fail(why, CODE_PERMISSION,
                  "%s: cannot read snapshot %s: permission denied: run as root", vm->name, name);
    else if (!is_there)
        text_fail(why, CODE_NO_SNAPSHOT,
                  "%s has no snapshot %s; `lunvm snapshot list` shows its snapshots", vm->name,
                  name);
    return is_there;
}

static bool has_disk(const struct vm *described, const char *name, const char *disk)
{
    char path[VM_PATH_BYTES], real[PATH_MAX];
    const char *file = vm_inside(described, disk);
    if (file == NULL)
        return false;
    if (snapshot_has(described, name, file))
        return true;
    // It may be the administrator's link to another file of the snapshot.
    snapshot_path(described, name, file, path);
    size_t length = strlen(path) - strlen(file);
    return path_named_resolve(path, R_OK, real) == 0 && strncmp(real, path, length) == 0;
}

bool snapshot_load(struct vm *described, const struct vm *vm, const char *name, struct text *why)
{
    char path[VM_PATH_BYTES];
    snapshot_path(vm, name, VM_DESCRIPTION, path);
    if (!snapshot_find(vm, name, why) ||
        !vm_load_file(described, vm->directory, vm_inside(vm, path), why))
        return false;
    for (unsigned i = 0; i < described->disk_count; i++) {
        if (has_disk(described, name, described->disks[i]))
            continue;
        text_fail(why, CODE_DISK_OUTSIDE, "snapshot %s does not contain the disk %s", name,
                  described->disks[i]);
        vm_unload(described);
        return false;
    }
    return true;
}

static bool fail(const struct vm *vm, struct text *why)
{
    text_fail(why, code_of_errno(errno), "%s: %s", vm->directory, path_beneath_error_text(-errno));
    return false;
}

static bool ask_lunfs(const struct vm *vm, const char *action, const char *name, struct text *why)
{
    // We have asked the VMs of all volumes already.
    const char *option = strcmp(action, "create") != 0 ? "--ignore-vms" : NULL;
    const char *const arguments[] = {"lunfs", "snapshot", action, vm->directory,
                                     name,    option,     NULL};
    return program_run_quietly(arguments, why);
}

// A revert that was cut off has left another snapshot's state.
bool snapshot_prepare(const struct vm *vm, const char *name, struct text *why)
{
    const char *outside = vm_find_outside_disk(vm);
    if (!snapshot_is_name(name))
        text_fail(why, CODE_SETTING,
                  "invalid snapshot name '%s': use 1 to 200 bytes without '/', not starting with "
                  "'.' or '-'",
                  name);
    else if (snapshot_has(vm, name, ""))
        text_fail(why, CODE_EXISTS, "%s already has a snapshot %s", vm->name, name);
    else if (outside != NULL && access(outside, F_OK) != 0)
        text_fail(why, code_of_errno(errno), "cannot include %s in the snapshot: %s", outside,
                  path_beneath_error_text(-errno));
    else if (outside != NULL)
        text_fail(why, CODE_DISK_OUTSIDE,
                  "cannot include %s in the snapshot; move it into the VM's directory with `lunvm "
                  "move-storage`",
                  outside);
    else
        return vm_access_check_all(vm, why) && disk_serials_record(vm, why) &&
               (vm_remove_file(vm, SNAPSHOT_STATE) || fail(vm, why));
    return false;
}

void snapshot_prepare_maps(const struct vm *vm)
{
    TEXT(ignored, 256);
    program_run_quietly((const char *const[]){"lunfs", "snapshot", "prepare", vm->directory, NULL},
                        &ignored);
}

bool snapshot_create(const struct vm *vm, const char *name, struct text *why)
{
    return ask_lunfs(vm, "create", name, why);
}

bool snapshot_delete(const struct vm *vm, const char *name, struct text *why)
{
    char path[VM_PATH_BYTES];
    if (!snapshot_find(vm, name, why))
        return false;
    snapshot_path(vm, name, "", path);
    return vm_uses_check_none(&(struct vm_uses_query){.path = path}, why) &&
           ask_lunfs(vm, "delete", name, why);
}

struct reverting {
    const struct vm *vm;
    const char *name;
};

static bool is_replaced(const void *context, const struct vm_use *use)
{
    const struct reverting *reverting = context;
    CLEANUP_CLOSE int copy = snapshot_open(reverting->vm, reverting->name, use->below, O_PATH);
    return copy != -ENOENT;
}

bool snapshot_check_revert(const struct vm *vm, const char *name, struct text *why)
{
    const struct reverting reverting = {vm, name};
    const struct vm_uses_query query = {
        .path = vm->directory, .except = vm, .counts = is_replaced, .context = &reverting};
    return snapshot_find(vm, name, why) && vm_uses_check_none(&query, why);
}

// Emptied rather than removed, because an incremental backup removes no file.
static bool clear_notes(const struct vm *vm)
{
    CLEANUP_CLOSE int file = vm_open(vm, VM_NOTES, O_WRONLY, 0);
    return file == -ENOENT || (file >= 0 && ftruncate(file, 0) == 0 && fsync(file) == 0);
}

// A revert keeps the files that the snapshot does not have, but an RTC offset is part of its state.
// Without a record the VM gets a new generation ID.
static bool remove_leftovers(const struct vm *vm, const char *name)
{
    return vm_remove_file(vm, VM_STATE) && vm_remove_file(vm, SNAPSHOT_STATE) &&
           vm_remove_file(vm, VM_GENERATION) &&
           (snapshot_has(vm, name, VM_CLOCK) || vm_remove_file(vm, VM_CLOCK)) &&
           (snapshot_has(vm, name, VM_NOTES) || clear_notes(vm));
}

// The file that we have locked must not be replaced. A state that a crash leaves is refused: the
// disks are other files now.
static bool revert_files(struct vm *vm, const char *name, struct text *why)
{
    // Nor is the VM's present filing, by which permissions go, its record of snapshots, or whether
    // it is fault tolerant.
    static const char *const kept[] = {VM_LOCK, VM_LABELS, VM_SNAPSHOT_TREE, VM_TOLERANCE};
    char path[VM_PATH_BYTES];
    for (size_t i = 0; i < sizeof(kept) / sizeof(kept[0]); i++) {
        snapshot_path(vm, name, kept[i], path);
        if (!machine_file_remove(path))
            return fail(vm, why);
    }
    return ask_lunfs(vm, "revert", name, why) && (remove_leftovers(vm, name) || fail(vm, why)) &&
           vm_reload(vm, why);
}

// The snapshot may be older than the VM's record of serial numbers.
bool snapshot_revert(struct vm *vm, const char *name, struct text *why)
{
    struct vm described;
    if (!snapshot_load(&described, vm, name, why))
        return false;
    vm_unload(&described);
    if (!disk_exports_prove_idle(vm, why))
        return false;
    struct json_object *serials = disk_serials_collect(vm);
    bool is_done = revert_files(vm, name, why) && disk_serials_merge(vm, serials, why);
    json_object_put(serials);
    return is_done;
}
