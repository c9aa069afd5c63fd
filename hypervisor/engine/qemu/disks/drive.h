// SPDX-License-Identifier: Apache-2.0
// A bridge, and the block nodes through which a device of QEMU reaches it:
//
//   device ─► raw node, which stays ─► NBD node, which is replaced when the disk grows ─► bridge
#pragma once

#include "hypervisor/engine/qemu/disks/bridge.h"

// The kernel is before all of them. A disk adds its slot, and a CD-ROM drive its number.
enum { BOOT_INDEX_EARLY_CDROMS = 50, BOOT_INDEX_DISKS = 100, BOOT_INDEX_LATE_CDROMS = 200 };

struct drive {
    struct bridge *bridge; // NULL: there is no drive
    struct name node;      // for the device
    unsigned number, connection;
    bool is_read_only;
    _Atomic uint64_t bytes; // as QEMU knows it
};

// Before QEMU's start, bridge_serve is left to the caller. drive_remove is due after a failure too.
void drive_add(struct drive *drive, struct assembly *assembly,
               const struct bridge_options *options);
// These two do nothing if there is no drive, and only log a failure. No device may have the node.
void drive_remove(struct drive *drive, struct driver *driver);
// Gives QEMU the size that the export has now.
void drive_grow(struct drive *drive, struct driver *driver);
