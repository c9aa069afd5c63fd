// SPDX-License-Identifier: Apache-2.0
// The part of a scrub that reads the data of files, and notes what is lost (fs/volume/lost_data.h).
// A file's lock is held only to read a slice of its map. Sound blocks that files share are read
// once. All on the core.
#pragma once

#include <stdint.h>

#include "fs/check/compact/block_set.h"

struct scrub;
struct volume;

// The owner sets the first two members and zeroes the rest.
struct data_scrub {
    struct volume *volume;
    struct scrub *scrub;          // keeps the rate
    struct block_set sound_units; // of shared blocks
};

// 0, whatever is lost, and for a file that is gone or damaged; -ECANCELED or an error. Waits.
int data_scrub_file(struct data_scrub *data, uint64_t inode);
void data_scrub_deinit(struct data_scrub *data);
