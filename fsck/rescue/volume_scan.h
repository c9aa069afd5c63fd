// SPDX-License-Identifier: Apache-2.0
// Searches a LUN for volumes without relying on a superblock.
//
// mkfs.lunfs starts every allocation group at a multiple of 1 MiB, so the scan reads two blocks of
// each MiB: a group's header and its spread copy of the superblock. A block counts only if it is
// stored at the address in its own header. That rules out the blocks of an image in a file, unless
// the file happens to be placed, or was crafted, to match (see fsck/rescue/found_volume.h).
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "fsck/rescue/found_volume.h"

struct check;

// Group 0 of every volume starts within this many blocks: 64 journals of 4 GiB, and 1 GiB more.
#define VOLUME_SCAN_BLOCKS ((uint64_t)257 << 18)

// Scans the first `block_count` blocks of check->device, which is a single LUN, and then looks at
// the other places that each volume found there points to, further LUNs included. Blocks that
// cannot be read are skipped. Reads only. 0 or -ECANCELED.
int volume_scan(struct check *check, uint64_t block_count, struct found_volumes *found);

// Whether the block that `expected` describes is there; `bytes` is an I/O buffer and gets it.
bool volume_scan_has_block(struct check *check, const struct block_expectation *expected,
                           void *bytes);
