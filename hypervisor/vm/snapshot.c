// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/vm/snapshot.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "fs/base/text.h"
#include "hypervisor/vm/disk_exports.h"
#include "hypervisor/vm/machine_files.h"
#include "hypervisor/vm/program.h"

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

bool snapshot_has(const struct vm *vm, const char *name, const char *file)
{
    char path[VM_PATH_BYTES];
    snapshot_path(vm, name, file, path);
    return access(path, F_OK) == 0;
}

bool snapshot_find(const struct vm *vm, const char *name, struct text *why)
{
    bool is_there = snapshot_is_name(name) && snapshot_has(vm, name, VM_DESCRIPTION);
    if (!is_there)
        text_add(why, "%s has no snapshot %s: `lunvm snapshot list` names those it has", vm->name,
                 name);
    return is_there;
}

static bool fail(const struct vm *vm, struct text *why)
{
    text_add(why, "%s: %s", vm->directory, strerror(errno));
    return false;
}

static bool ask_lunfs(const struct vm *vm, const char *action, const char *name, struct text *why)
{
    const char *const arguments[] = {"lunfs", "snapshot", action, vm->directory, name, NULL};
    return program_run_quietly(arguments, why);
}

// A revert that was cut off has left another snapshot's state.
bool snapshot_prepare(const struct vm *vm, const char *name, struct text *why)
{
    const char *outside = vm_find_outside_disk(vm);
    if (!snapshot_is_name(name))
        text_add(why, "%s: a name has 1 to 200 bytes, no '/', and no '.' or '-' at its beginning",
                 name);
    else if (snapshot_has(vm, name, ""))
        text_add(why, "%s has a snapshot %s already", vm->name, name);
    else if (outside != NULL)
        text_add(why,
                 "%s would be missing: `lunvm move-storage` brings it into the machine's directory",
                 outside);
    else
        return vm_remove_file(vm, SNAPSHOT_STATE) || fail(vm, why);
    return false;
}

bool snapshot_create(const struct vm *vm, const char *name, struct text *why)
{
    return ask_lunfs(vm, "create", name, why);
}

bool snapshot_delete(const struct vm *vm, const char *name, struct text *why)
{
    return snapshot_find(vm, name, why) && ask_lunfs(vm, "delete", name, why);
}

// The file that we have locked must not be replaced. A state that a crash leaves is refused: the
// disks are other files now.
bool snapshot_revert(struct vm *vm, const char *name, struct text *why)
{
    char lock[VM_PATH_BYTES];
    snapshot_path(vm, name, VM_LOCK, lock);
    return snapshot_find(vm, name, why) && disk_exports_prove_idle(vm, why) &&
           (machine_file_remove(lock) || fail(vm, why)) && ask_lunfs(vm, "revert", name, why) &&
           ((vm_remove_file(vm, VM_STATE) && vm_remove_file(vm, SNAPSHOT_STATE)) ||
            fail(vm, why)) &&
           vm_reload(vm, why);
}
