// SPDX-License-Identifier: Apache-2.0
// What an image's headers say about its disk, for a caller that cannot open the image because
// another host is writing to it.
#pragma once

#include <stdint.h>

#include "vhd/vhd.h"

// Reads neither the block table nor a parent, and writes nothing. Takes the file over. 0, or an
// error with a sentence in `why`.
int vhd_image_read_headers(struct vhd_file *file, enum vhd_format format, uint64_t *size_bytes,
                           uint32_t *sector_bytes, struct text *why);
