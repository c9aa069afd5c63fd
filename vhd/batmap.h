// SPDX-License-Identifier: Apache-2.0
// The batmap of a VHD made by Xen's blktap (include/vhd.h there). Its header is in the sector
// behind the block table, and names a map with one bit for each block, the highest bit of a byte
// first. A set bit says that the block is in the file with all its sectors. A clear bit says
// nothing, so the map stays valid as long as a block's bit is cleared before the block leaves the
// table.
#pragma once

#include "vhd/vhd.h"

// Finds the batmap of an image whose dynamic header has been read, and reserves its space.
void vhd_batmap_open(struct vhd_image *image);
// Clears the block's bit; durable with the next flush. Does nothing without a batmap.
int vhd_batmap_clear(struct vhd_image *image, uint64_t block);
// Whether blktap could use the image, with its table and batmap, as a disk of that size.
bool vhd_batmap_fits(const struct vhd_image *image, uint64_t size_bytes);
