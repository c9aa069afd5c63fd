// SPDX-License-Identifier: Apache-2.0
// Whether a backup is complete: it has every disk that its description names, with the parents of
// differencing images. The checks return false with one sentence in `why`.
#pragma once

#include "hypervisor/vm/vm.h"

// Whether a file of a snapshot with this name goes into the backup.
bool backup_includes(const char *name);
// Before the first byte is written.
bool backup_check_snapshot(const struct vm *vm, const char *snapshot, struct text *why);

enum backup_place {
    BACKUP_UNPACKED,  // the files stay if the check fails
    BACKUP_STAGED,    // those that change are in BACKUP_STAGE
    BACKUP_TEMPORARY, // the directory will be removed if the check fails
};
// Before the new description becomes the vm.json of an unpacked backup. That file will be root's
// and trusted (vm_access.h), so it must not name outside files other than boot files that all may
// read.
bool backup_check_unpacked(const char *directory, enum backup_place place, struct text *why);
