// SPDX-License-Identifier: Apache-2.0
// Metadata items of a VHDX that belong to the virtual disk and not to the file. [MS-VHDX] 2.6.1.2
// has them copied to a new child, and from a child to the parent that it is merged into.
#pragma once

#include "vhd/format/vhdx_format.h"
#include "vhd/vhd.h"

// The offset of `length` free bytes in the metadata region; 0: there is no room.
uint32_t vhdx_items_find_room(const struct vhdx_metadata_table_disk *table, uint64_t region_bytes,
                              uint32_t length);
// Replaces the disk's items in the metadata region of `file` by those of `source`, except for the
// disk's size and logical sector size, which the block table depends on. The metadata is valid
// after a power cut at any point. -ENOSPC: the region is too small.
int vhdx_items_copy(const struct vhd_image *source, struct vhd_file *file,
                    const struct vhdx_regions *regions);
