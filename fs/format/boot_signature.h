// SPDX-License-Identifier: Apache-2.0
// Signatures in a LUN's boot area that make other programs see it as occupied (rule 60).
//
// libblkid does not know lunfs, so block 2 has the volume header of OCFS version 1. No current
// kernel has a driver for that format and no udev rule activates it, and its header holds a UUID
// and a 63-byte label, so that mount(8) resolves LABEL= and UUID= without udev. parted does not
// use libblkid: block 0 has its mark for a disk without partitions.
//
// lunfs never relies on either of them. The superblock alone says which volume this is.
#pragma once

#include "base/block/block_device.h"
#include "fs/format/format.h"

// What libblkid reports as MOUNT, which tells these signatures from a real OCFS volume.
#define BOOT_SIGNATURE_OWNER "lunfs"

// In all functions `device` is one LUN, or a volume for its first LUN. `geometry` gives the UUID
// and label, and is NULL for a further LUN, which shows neither. Writes are durable on return.
// -EROFS: a write was needed, but the device is open for reading only.

// Fills in what boot block `block` (0 to 14) of a new volume holds: a signature or zeros. No I/O.
void boot_signature_encode(void *bytes, uint64_t block, const struct geometry *geometry);
// Overwrites blocks 0 and 2. 0 or a negative errno.
int boot_signature_write(struct block_device *device, struct scheduler *scheduler,
                         const struct geometry *geometry);
// Writes the signatures if they are outdated or the boot area is all zeros. 0 if they are current
// now; -EEXIST, with nothing written, if the boot area holds other data; or a negative errno.
int boot_signature_refresh(struct block_device *device, struct scheduler *scheduler,
                           const struct geometry *geometry);
// Zeroes those of blocks 0 and 2 that hold these signatures. 0 or a negative errno.
int boot_signature_wipe(struct block_device *device, struct scheduler *scheduler);
