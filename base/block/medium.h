// SPDX-License-Identifier: Apache-2.0
// The one place that tells a lost block from a LUN that does not answer (rule 132). A lost block is
// damage: its reader uses another copy if there is one, and the next write repairs it.
//
// Linux passes BLK_STS_MEDIUM to direct I/O as ENODATA, whether it is synchronous or comes from
// libaio or io_uring (block/fops.c), and dm-multipath tries no other path for it (blk_path_error).
//
//   SCSI   MEDIUM ERROR with the additional sense code 11h, 13h or 14h (scsi_check_sense)
//   NVMe   Unrecovered Read Error, but also Access Denied, among others (nvme_error_status)
//
// EILSEQ does not count, because a protection check also fails for what was changed on the way.
#pragma once

#include <errno.h>
#include <stdint.h>

#include "base/block/block_device.h"

// Whether the result of a request may mean a lost sector. Only medium_read confirms it.
static inline bool medium_is_suspected(int result)
{
    return result == -ENODATA;
}

// Reads `count` blocks from `block` on, like block_device_read. After a medium error it reads them
// one by one. A block is lost if it fails again while the device serves others.
//
// -ERROR_BLOCK_UNREADABLE: some are lost, and are zeros in `buffer`; the others were read. Any
// other error says nothing about the blocks, and is -EIO if the whole device gives medium errors.
// `is_lost` is NULL, or gets a flag for each block unless there is such an error.
int medium_read(struct block_device *device, struct scheduler *scheduler, uint64_t block,
                size_t count, void *buffer, bool *is_lost);
