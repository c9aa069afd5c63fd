// SPDX-License-Identifier: Apache-2.0
// The block device of tools: each request is done, and completed, inside of submit. So the waiting
// calls of block_device.h may be made outside of coroutines.
#pragma once

#include "base/block/block_device.h"
#include "base/block/block_device_open.h"
#include "base/block/stripes.h"

// `flags`: BLOCK_DEVICE_*. As block_device_open_path; release with block_device_close.
int block_device_file_open(const char *path, unsigned flags, struct block_device **device);

// One more LUN behind what it has, from the volume's byte `start` on (base/block/lun_map.h). As
// block_device_file_open, and -EINVAL if its sectors are larger.
int block_device_file_add(struct block_device *device, const char *path, unsigned flags,
                          uint64_t start, uint64_t skip);
// For indirect LUNs, which have nothing to open (base/block/block_device_luns.h).
struct block_device_luns *block_device_file_parts(struct block_device *device);
// Before the first one is added: how the volume is striped over them.
void block_device_file_stripe(struct block_device *device, struct stripes stripes);

// The descriptor of its first LUN, for probing; stays the device's.
int block_device_file_descriptor(const struct block_device *device);
// How many bytes were written since it was opened.
uint64_t block_device_file_written_bytes(const struct block_device *device);
