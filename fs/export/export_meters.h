// SPDX-License-Identifier: Apache-2.0
// A copy of the I/O counters of this node's exported disks. Metadata thread only.
#pragma once

#include "base/block/io_meter.h"

struct exports;

// All queues of a disk, and all exports of a read-only disk that has several.
struct disk_meter {
    uint64_t inode; // 0: a block device, or a file on other storage
    char *file;     // as it was named when it was exported
    char *claim;    // "" unless it is one of Kubernetes
    struct io_meter meter;
};

struct disk_meters {
    struct disk_meter *of;
    size_t count;
};

// Release `disks` with disk_meters_deinit. Does not wait.
void exports_copy_meters(const struct exports *exports, struct disk_meters *disks);
void disk_meters_deinit(struct disk_meters *disks);
