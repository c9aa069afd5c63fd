// SPDX-License-Identifier: Apache-2.0
// The block device or image file that holds a datastore: a whole LUN with a GPT or an MBR, or only
// the partition. This is the one place where it is opened, and only for reading.
#pragma once

#include "hypervisor/storage/vmfs/vmfs.h"

struct vmfs_device {
    struct vmfs_partition partition; // for vmfs_open
    int descriptor;
    uint64_t start; // of the partition
    uint8_t *buffer;
};

// False with a sentence in `why`. Call vmfs_device_close in any case, and do not move the struct.
bool vmfs_device_open(struct vmfs_device *device, const char *path, struct text *why);
void vmfs_device_close(struct vmfs_device *device);
