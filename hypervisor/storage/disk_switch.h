// SPDX-License-Identifier: Apache-2.0
// The last step of a disk's move. vm.json decides: before it is replaced the source is the disk,
// and no guest writes to the target.
#pragma once

#include "hypervisor/vm/disk_exports.h"

struct copier;

// For whoever holds the machine's lock. The disk, which has been mirrored (mirror.h), becomes
// the target, and the mirror's files are removed. `exports`: of a machine that runs, whose requests
// wait meanwhile; else NULL. False with one sentence in `why`, and vm->disks says which of both it
// is.
struct disk_switch_wish {
    unsigned index;
    const char *target;
    struct copier *copier; // may be NULL
    bool needs_copy;       // as in struct mirror
    const char *job;       // the same
};
bool disk_switch(struct vm *vm, struct disk_exports *exports, const struct disk_switch_wish *wish,
                 struct text *why);
