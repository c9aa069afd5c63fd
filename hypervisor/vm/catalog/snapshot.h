// SPDX-License-Identifier: Apache-2.0
// A machine's snapshots are those of `lunfs snapshot` of its directory: description, kernel and
// disks as of one moment. One with memory gets its state afterwards, so a crash leaves one without.
//
// What returns false has put one sentence into `why`.
#pragma once

#include "base/host/paths.h"
#include "hypervisor/vm/vm.h"

#define SNAPSHOT_STATE ".state"

enum { SNAPSHOT_NAME_BYTES = 201 };

bool snapshot_is_name(const char *name);
// Of `file` in it; "": of itself.
void snapshot_path(const struct vm *vm, const char *name, const char *file,
                   char path[VM_PATH_BYTES]);
// As vm_open, of that file.
int snapshot_open(const struct vm *vm, const char *name, const char *file, int flags);
bool snapshot_has(const struct vm *vm, const char *name, const char *file);
bool snapshot_find(const struct vm *vm, const char *name, struct text *why);
// Loads the snapshot's description with the paths that it would have after a revert. Fails unless
// the snapshot contains every disk that it names.
bool snapshot_load(struct vm *described, const struct vm *vm, const char *name, struct text *why);

// Before a guest is made to wait for it.
bool snapshot_prepare(const struct vm *vm, const char *name, struct text *why);
// Likewise: the slow part of a disk's first snapshot. After a failure the snapshot does that
// itself.
void snapshot_prepare_maps(const struct vm *vm);

// All that is found out about what the VM owns (vm_disks.h), before a guest is made to wait.
struct snapshot_order {
    const char *name;
    struct paths arguments; // of lunfs
    bool is_plain;          // the snapshot is that of the directory
    bool spans_volumes;     // so nothing may write to the disks while it is taken
};
bool snapshot_order_make(struct snapshot_order *order, const struct vm *vm, const char *name,
                         struct text *why);
bool snapshot_order_run(const struct vm *vm, const struct snapshot_order *order, struct text *why);
void snapshot_order_deinit(struct snapshot_order *order);
#define SNAPSHOT_ORDER(variable)                                                                   \
    __attribute__((cleanup(snapshot_order_deinit))) struct snapshot_order variable = {.name = NULL}
// Both steps, for a guest that stands still.
bool snapshot_create(const struct vm *vm, const char *name, struct text *why);
// Deletes one that this command has made, and that nothing uses. The VM may have been renamed.
void snapshot_discard(const struct vm *vm, const char *name);
// Removes what killed commands have left of snapshots, and the snapshot `name` if there is one.
bool snapshot_tidy(const struct vm *vm, const char *name, struct text *why);
// Keeps all hosts from taking, deleting and reverting to snapshots: a descriptor to close, or -1.
int snapshot_lock(const struct vm *vm, struct text *why);
// Before a guest is held: waits until that lock is free for a moment, if it can be opened. Fails
// after ten minutes, or if the VM has left its directory.
bool snapshot_wait_for_lock(const struct vm *vm, struct text *why);
// A revert has several steps, and a snapshot or clone between them would get a mixture of two
// states. The revert holds this lock exclusively, and they share it. Waits. A descriptor to close;
// negative if the VM has no snapshot to revert to, or the caller cannot open the lock.
int snapshot_lock_state(const struct vm *vm, bool is_exclusive);
bool snapshot_delete(const struct vm *vm, const char *name, struct text *why);
// The machine has been taken. It is loaded anew, and is saved no more. `record` becomes its
// vm.json, in the same step as the files.
bool snapshot_revert(struct vm *vm, const char *name, struct json_object *record, struct text *why);
// The snapshot exists, and no other VM uses a file that a revert to it would replace.
bool snapshot_check_revert(const struct vm *vm, const char *name, struct text *why);
// Whether a snapshot of the VM has a disk on that other volume, or may have.
bool snapshot_has_annex_on(const struct vm *vm, const char *mount);
