// SPDX-License-Identifier: Apache-2.0
// The disks of a backup as its guest saw them. Their names give their formats, and the parent of a
// differencing image is looked for only in the backup. They last as long as the process. One caller
// at a time; what returns false has put one sentence into `why`, which was empty.
#pragma once

#include "hypervisor/manage/guest_files/backup_view.h"
#include "vhd/host/chain.h"

struct backup_disks {
    struct vhd_opener opener; // first
    struct backup_view *view;
    struct text *why;                            // of the call that is under way
    struct vhd_image *images[MACHINE_DISKS_MAX]; // in the order of the VM's description
    unsigned count;
};

bool backup_disks_open(struct backup_disks *disks, struct series *series, size_t index,
                       struct text *why);
// The range lies within the disk.
bool backup_disks_read(struct backup_disks *disks, unsigned disk, uint64_t offset, void *bytes,
                       size_t length, struct text *why);
