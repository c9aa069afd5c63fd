// SPDX-License-Identifier: Apache-2.0
// A LUN that has shrunk, as if it had no end: beyond the real one it reads as zeros and ignores
// writes. Journals may hold blocks from there, and their replay must not fail over them.
#pragma once

#include "base/block/block_device.h"

struct padded_device {
    struct block_device device; // first
    struct block_device *real;  // not owned; completes its requests at once
};

// Needs no release.
void padded_device_init(struct padded_device *padded, struct block_device *real);
