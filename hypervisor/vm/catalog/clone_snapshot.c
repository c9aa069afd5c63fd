// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/vm/catalog/clone_snapshot.h"

#include <dirent.h>
#include <fcntl.h>
#include <fnmatch.h>
#include <stdio.h>

#include "base/cleanup.h"
#include "base/text.h"
#include "hypervisor/vm/catalog/snapshot.h"
#include "hypervisor/vm/machine_files.h"

void clone_snapshot_choose_name(struct clone_snapshot *snapshot)
{
    char random[PERSISTENT_ID_BYTES];
    persistent_id_make(random);
    (void)snprintf(snapshot->name, sizeof(snapshot->name), "clone-%.8s", random);
}

static void locate(const struct clone_snapshot *snapshot, const struct vm *vm, struct text *path)
{
    text_add(path, "%s/" MACHINE_SNAPSHOTS "/%s", vm->directory, snapshot->name);
}

bool clone_snapshot_begin(struct clone_snapshot *snapshot, const struct vm *vm, struct text *why)
{
    CLEANUP_CLOSE int folder_lock = snapshot_lock(vm, why); // creates the folder, and keeps it
    TEXT(path, VM_PATH_BYTES);
    locate(snapshot, vm, &path);
    return folder_lock >= 0 && name_lock_acquire(&snapshot->lock, path.bytes, why);
}

void clone_snapshot_end(struct clone_snapshot *snapshot, const struct vm *vm)
{
    snapshot_discard(vm, snapshot->name);
    if (snapshot_has(vm, snapshot->name, ""))
        name_lock_abandon(&snapshot->lock);
    else
        name_lock_release(&snapshot->lock);
}

static int is_lock(const struct dirent *entry)
{
    return fnmatch(".clone-????????.lock", entry->d_name, 0) == 0;
}

void clone_snapshot_sweep(const struct vm *vm)
{
    CLEANUP_CLOSE int folder = vm_open(vm, MACHINE_SNAPSHOTS, O_RDONLY | O_DIRECTORY, 0);
    CLEANUP_FREE struct dirent **locks = NULL;
    int count = folder >= 0 ? scandirat(folder, ".", &locks, is_lock, NULL) : 0;
    for (int i = 0; i < count; i++) {
        CLEANUP_FREE struct dirent *entry = locks[i];
        struct clone_snapshot snapshot;
        TEXT(path, VM_PATH_BYTES);
        text_copy(snapshot.name, sizeof(snapshot.name), entry->d_name + 1);
        locate(&snapshot, vm, &path);
        if (name_lock_try(&snapshot.lock, path.bytes))
            clone_snapshot_end(&snapshot, vm);
    }
}
