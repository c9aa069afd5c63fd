// SPDX-License-Identifier: Apache-2.0
// Makes an image's file as small as what its disk holds.
#pragma once

#include "vhd/edit/copy.h"

// Blocks that hold nothing but zeroes are given up, blocks from the end of the file move into the
// room between others, and the file is cut off behind the last one. The disk reads the same at
// every moment, also after a power cut. The image is open for writing, and nobody else looks at its
// map.
int vhd_compact(struct vhd_image *image, struct vhd_progress *progress);
