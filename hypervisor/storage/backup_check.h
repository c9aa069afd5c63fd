// SPDX-License-Identifier: Apache-2.0
// Whether a backup is complete: it has every disk that its description names, with the parents of
// differencing images. The checks return false with one sentence in `why`.
#pragma once

#include "hypervisor/vm/vm.h"

struct paths;

#define BACKUP_JSON_STYLE                                                                          \
    (JSON_C_TO_STRING_PRETTY | JSON_C_TO_STRING_SPACED | JSON_C_TO_STRING_NOSLASHESCAPE)

// Whether a file of a snapshot with this name goes into the backup.
bool backup_includes(const char *name);
// The name of a file of the VM's directory in a backup; "" for a path elsewhere.
const char *backup_name_inside(const struct vm *vm, const char *path);
// Before the first byte is written. `described` is of snapshot_load, without the `excluded` files.
bool backup_check_snapshot(const struct vm *described, const char *snapshot,
                           const struct paths *excluded, struct text *why);

// `names` are the files of a backup, and `vm` is its description. The index of a disk that is not
// among them, or -1.
int backup_find_missing_disk(const struct vm *vm, const struct paths *names);
// The restored vm.json is root's and trusted (vm_access.h), but a user may have written it. Takes
// out pass-through devices, and outside files that not every user may read, with a warning each.
// Returns whether it has changed anything.
bool backup_drop_devices(struct vm *vm, const struct paths *names, struct paths *warnings);
// Both, before the new description becomes the vm.json of an unpacked backup.
bool backup_check_unpacked(const char *directory, bool is_staged, const struct paths *names,
                           struct paths *warnings, struct text *why);
