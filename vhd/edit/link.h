// SPDX-License-Identifier: Apache-2.0
// What a differencing image says of its parent: where it is, and which state of it the image was
// made from (vhd/host/chain.h checks it). Each change is there or not after a power cut. The image
// is open for writing; its parent need not be.
#pragma once

#include "vhd/vhd.h"

struct vhd_link {
    const struct vhd_image *parent; // of the same format
    const char *path;               // from the image's folder
    const char *absolute;           // from the root on; may be NULL
};

int vhd_link_set(struct vhd_image *image, const struct vhd_link *link);
// The parent is where it was, and is the right one as it is now.
int vhd_link_renew(struct vhd_image *image, const struct vhd_image *parent);
// We are about to change image->parent in a way that this image may see: until vhd_link_renew it is
// accepted as it was and as it will be.
int vhd_link_expect_change(struct vhd_image *image);
