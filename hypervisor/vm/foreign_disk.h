// SPDX-License-Identifier: Apache-2.0
// A disk on other storage, which its machine runs from until it is moved in
// (docs/internals/live-migration.md). Two files go with it, named by a checksum of its path:
//
//   DIRECTORY/.foreign-SUM              its stand-in: empty, but for the claim
//   /run/lunvm/NAME-INODE/changed-SUM   what the guest has written (base/block/change_map.h)
#pragma once

#include "hypervisor/vm/vm.h"

struct foreign_disk {
    char stand_in[VM_PATH_BYTES];
    char changes[VM_RUN_PATH_BYTES];
};

void foreign_disk_name(struct foreign_disk *foreign, const struct vm *vm, const char *disk);
// Nobody serves the disk, and it is the machine's no more.
void foreign_disk_remove(const struct vm *vm, const char *disk);
