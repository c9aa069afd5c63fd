// SPDX-License-Identifier: Apache-2.0
// Gives an image's disk another size.
#pragma once

#include "vhd/vhd.h"

// What is added reads as zeroes. A smaller disk loses its end, so callers ask before. The image is
// open for writing, with its parents, and nobody else looks at its map. After a power cut the disk
// has the old or the new size. -ERROR_IMAGE_SIZE has a sentence.
int vhd_resize(struct vhd_image *image, uint64_t size_bytes, struct text *why);
