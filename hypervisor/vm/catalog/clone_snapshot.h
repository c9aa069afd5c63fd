// SPDX-License-Identifier: Apache-2.0
// The snapshot from which a VM with disks in other directories is cloned. It is needed only while
// its command runs. A lock file beside it records that, so that the next clone can delete the
// snapshot of a command that was killed.
#pragma once

#include "hypervisor/vm/name_lock.h"
#include "hypervisor/vm/vm.h"

struct clone_snapshot {
    char name[sizeof("clone-01234567")];
    struct name_lock lock;
};

void clone_snapshot_choose_name(struct clone_snapshot *snapshot);
// Before the snapshot is taken. False with one sentence in `why`.
bool clone_snapshot_begin(struct clone_snapshot *snapshot, const struct vm *vm, struct text *why);
// Deletes it, if it was taken.
void clone_snapshot_end(struct clone_snapshot *snapshot, const struct vm *vm);
// Deletes those whose command has ended, as far as the caller may.
void clone_snapshot_sweep(const struct vm *vm);
