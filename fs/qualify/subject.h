// SPDX-License-Identifier: Apache-2.0
// The LUN under test as one host sees it: the device, and each of its paths by itself.
#pragma once

#include "base/block/block_device_open.h"
#include "base/block/device_stack.h"
#include "fs/doctor/host_file.h"
#include "fs/doctor/lun_paths.h"
#include "fs/qualify/layout.h"

enum transfer {
    TRANSFER_READ,
    TRANSFER_WRITE,
    TRANSFER_WRITE_FUA,
    TRANSFER_FLUSH,
    TRANSFER_DISCARD,
    TRANSFER_ZERO
};

struct subject_path {
    struct block_device_opened device;
    // Not 0: `device.fd` is a controller below NVMe's native multipath. It takes only reads and
    // writes of one block, and the kernel logs a line for each.
    uint32_t namespace_id;
    char label[24]; // for the report: "path 2"
};

struct subject {
    struct subject_path whole; // the device that was named, held with O_EXCL
    struct subject_path paths[LUN_PATHS_MAX];
    unsigned path_count;                         // at least 1 after subject_drop_unusable_paths
    unsigned unusable_count;                     // further paths, which take no I/O
    struct subject_path standbys[LUN_PATHS_MAX]; // those of them that are connected disks
    unsigned standby_count;
    char wwid[HOST_ATTRIBUTE_BYTES]; // not for the report; may be empty
    char product[128];
    const char *transport;
    bool is_nvme;
    struct device_timeouts timeouts;
    uint64_t page_bytes; // in which the array frees space; 0 if it takes no discards
    struct page_area page_area;
};

// Sends no I/O. False with a sentence if it is no whole LUN, is too small, is in use on this host,
// or has paths to different LUNs. Call subject_close in either case.
bool subject_open(struct subject *lun, const char *name, struct text *why);
void subject_close(struct subject *lun);
// Leaves out the paths that fail a read, such as those in standby.
void subject_drop_unusable_paths(struct subject *lun);

// A path that takes every kind of transfer. Successive `turn`s give each of them.
const struct subject_path *subject_disk(const struct subject *lun, unsigned turn);
// One try, from any thread: 0 or -errno, which is -EBADE for a reservation conflict.
int subject_transfer(const struct subject_path *path, enum transfer kind, void *buffer,
                     size_t length, uint64_t offset);
