// SPDX-License-Identifier: Apache-2.0
// A revert brings back the snapshot's disks with their records, and the VM keeps its other disks as
// unused ones. vm.json says so in the same step in which the files are replaced.
//
//   a disk that was deleted since        is back with its ID
//   a disk that was moved since          the same, and the file at the other place gets a new ID
//   a later disk with such a file name   gets a second name, which stays when the first is replaced
#pragma once

#include "hypervisor/vm/catalog/vm_disks.h"

// snapshot_revert for a VM that has `disks`. `then` has the snapshot's records, and `passing` those
// of its files that the caller will put back outside the directory. False with a sentence in `why`.
bool reverted_records_revert(struct vm *vm, const char *snapshot, struct vm_disks *disks,
                             struct disk_records *then, const struct paths *passing,
                             struct text *why);
