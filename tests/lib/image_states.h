// SPDX-License-Identifier: Apache-2.0
// States of images that other writers leave and ours never makes: blocks of which the parent has
// some sectors, and logs that wait for their replay.
#pragma once

#include "base/random.h"
#include "vhd/vhd.h"

// Turns a block that is in the file into one that has half of its sectors only; what stands there
// for the others is garbage. `image` is differencing, open for writing and has nothing pending;
// close it and open it anew. `lost` gets a 1 for each 512 bytes of the block that are the parent's
// now.
void image_make_mixed(struct vhd_image *image, uint64_t block, struct random *random,
                      uint8_t *lost);

// Takes the block table and the metadata of a closed VHDX into its log, in `entry_count` entries,
// and spoils them where they stand.
void image_make_log(struct vhd_file *file, unsigned entry_count, struct random *random);
