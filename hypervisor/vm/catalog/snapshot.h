// SPDX-License-Identifier: Apache-2.0
// A machine's snapshots are those of `lunfs snapshot` of its directory: description, kernel and
// disks as of one moment. One with memory gets its state afterwards, so a crash leaves one without.
//
// What returns false has put one sentence into `why`.
#pragma once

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
bool snapshot_create(const struct vm *vm, const char *name, struct text *why);
bool snapshot_delete(const struct vm *vm, const char *name, struct text *why);
// The machine has been taken. It is loaded anew, and is saved no more.
bool snapshot_revert(struct vm *vm, const char *name, struct text *why);
// The snapshot exists, and no other VM uses a file that a revert to it would replace.
bool snapshot_check_revert(const struct vm *vm, const char *name, struct text *why);
