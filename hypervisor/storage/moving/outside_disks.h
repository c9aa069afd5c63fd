// SPDX-License-Identifier: Apache-2.0
// A snapshot has each disk from outside the VM's directory as one of its own files
// (hypervisor/vm/catalog/vm_disks.h). This is the way back. What returns false has put one sentence
// into `why`.
#pragma once

#include <stdbool.h>

struct text;
struct vm;

// Before a running or saved guest is given up for a revert: snapshot_check_revert; the lists of
// disks can be read; no unused disk that would be replaced stays owned. The guest is not disturbed.
// With true, `then` has the snapshot's description and needs vm_unload.
bool outside_disks_check_revert(const struct vm *vm, const char *snapshot, struct vm *then,
                                struct text *why);
// After one of the two: snapshot_revert, and then each such disk replaces the file that has its
// ID now. It stays in the directory if the VM no longer owns that file, or has moved it to another
// volume.
bool outside_disks_revert(struct vm *vm, const char *snapshot, struct text *why);
