// SPDX-License-Identifier: Apache-2.0
// Opens the volume for fsck.lunfs, also where no other program could: its superblocks were
// overwritten, or its LUN has shrunk.
//
//   block 16 or 272 is valid ──────────────────────────────────► add further LUNs ─► --shrink: cut
//   neither is ─► scan ─► choose a volume ─► copy, or rebuild ──┘
//
// Nothing is written here. The result goes to check->rescued, and the check reports it as a problem
// that only -y repairs.
#pragma once

#include "fs/check/check.h"
#include "fsck/lun_labels.h"
#include "fsck/rescue/padded_device.h"

struct rescue {
    struct lun_labels labels;
    struct rescued_superblock superblock;
    struct padded_device padded;
};

// check->device is the first LUN, opened with `flags`. Afterwards it is the whole volume, perhaps
// as a view that lives in `rescue`. 0, also if there is no volume, which the check then says;
// -ECANCELED; or another negative error, and then the reason was printed.
int rescue_open(struct rescue *rescue, struct check *check, unsigned flags);
