// SPDX-License-Identifier: Apache-2.0
// Brings a disk of any format from one state of another disk to its next one. Both states are
// clones of one image, so what its guest has written in between is found without reading the rest.
#pragma once

#include "base/block/change_map.h"
#include "fs/protocol/changes.h"
#include "vhd/vhd.h"

enum { IMAGE_CHANGES_STEP_BYTES = 1 << 20 };

struct image_changes {
    struct vhd_image *before; // NULL: it was all zeroes
    struct vhd_image *after, *target;
    struct changes files; // of `before` and `after`
    // Not NULL: in the place of clones. What it has since that epoch is copied, from a disk in use.
    const struct change_map *map;
    uint32_t epoch;
    uint8_t *buffer; // of IMAGE_CHANGES_STEP_BYTES
    uint64_t copied_bytes;
};

// The next part from `offset` on, to which `*length` is cut. It can be done twice. 0, or the
// image's error.
int image_changes_copy(struct image_changes *changes, uint64_t offset, uint64_t *length);
