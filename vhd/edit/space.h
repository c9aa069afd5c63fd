// SPDX-License-Identifier: Apache-2.0
// What an image uses of its file, by place: to find what lies over one another, and room between.
#pragma once

#include <stddef.h>

#include "vhd/vhd.h"

#define VHD_SPACE_FORMAT UINT64_MAX // no block: headers, tables, logs, bitmaps, locators

struct vhd_used {
    uint64_t offset, length;
    uint64_t block; // whose data it is, a VHD's bitmap included; or VHD_SPACE_FORMAT
};

struct vhd_space {
    struct vhd_used *used; // by offset
    size_t count;
    uint64_t file_bytes;
};

int vhd_space_collect(struct vhd_image *image, struct vhd_space *space);
void vhd_space_deinit(struct vhd_space *space);

// The end of what the format needs and of all blocks: image->end as it could be.
uint64_t vhd_space_end(const struct vhd_space *space);
