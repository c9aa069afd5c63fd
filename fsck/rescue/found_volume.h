// SPDX-License-Identifier: Apache-2.0
// What a scan of a LUN knows about each volume that has left blocks on it, and the rule that says
// which of them the LUN belongs to. Pure.
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "fs/format/format.h"

enum { FOUND_VOLUMES_MAX = 16 };

struct found_volume {
    // The newest superblock if there is one. Otherwise format_id, ag_base_block and ag_block_shift;
    // created_ns if the root directory is left; the slots and journals if a journal header is.
    struct geometry geometry;
    bool has_superblock;
    int superblock_error; // of decoding it
    uint64_t superblock_block, superblock_version;
    uint64_t lowest_block; // of all that were found
    bool has_first_group;  // the header of group 0 is there
    bool has_further_luns; // a device carries the label of a further LUN of this volume
};

struct found_volumes {
    struct found_volume volumes[FOUND_VOLUMES_MAX]; // in the order of discovery
    size_t count;
    bool has_more; // than fit
};

// The entry for `format_id`, new if need be, with `block` noted as one of its blocks. NULL if there
// is no room.
struct found_volume *found_volumes_note(struct found_volumes *found, const uint8_t format_id[16],
                                        uint64_t block);

// The volume that has replaced all the others; NULL if there is none or the evidence is not clear.
//
// The remains of an earlier volume lie in the unused space of its successor, and the blocks of an
// image lie in the files of its host, so the position of a block alone tells neither apart. A has
// replaced B if both of these hold:
//   - A has a block at or before the start of B's groups, where no file of B can be;
//   - A was created later, or has overwritten B's group 0, or B has lost its root directory.
const struct found_volume *found_volumes_choose(const struct found_volumes *found);
