// SPDX-License-Identifier: Apache-2.0
// Where the disk in an image of any format has changed between two states. Both are clones of that
// image, so what its guest has written in between is found without reading any data.
#pragma once

#include "base/block/change_map.h"
#include "fs/protocol/changes.h"
#include "vhd/vhd.h"

struct image_changes {
    struct vhd_image *before; // NULL: it was all zeroes
    struct vhd_image *after;
    struct changes files; // of `before` and `after`
    // Not NULL: in the place of clones. It has the changes of a disk in use since that epoch.
    const struct change_map *map;
    uint32_t epoch;
};

// At `offset`; `*length` is cut to how far that holds. 0, or the image's error.
int image_changes_find(const struct image_changes *changes, uint64_t offset, uint64_t *length,
                       enum change *change);
