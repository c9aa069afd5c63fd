// SPDX-License-Identifier: Apache-2.0
// The LUNs on which a volume is made, one behind the other: the first has superblock, slots and
// journals, each of the others a label and then blocks of groups (docs/internals/volumes.md).
#pragma once

#include "fs/format/lun_label.h"
#include "fs/probe/occupied.h"
#include "mkfs/options.h"

struct mkfs_lun {
    const char *path;
    struct block_device *device; // the LUN by itself, locked against other programs of this host
    struct occupied occupied;    // by what stands on it
    struct lun_label label;      // of a further one
    uint64_t start_block;        // of the volume
};

struct mkfs_luns {
    uint32_t count;
    struct stripes stripes;
    struct mkfs_lun luns[1 + FORMAT_FURTHER_LUNS_MAX];
};

// Opens all that the options name, and `*device` with all of them as one. 0 or an error, and then
// `why` names the LUN and the reason, and nothing is left open. Release with mkfs_luns_close,
// before the device is closed.
int mkfs_luns_open(struct mkfs_luns *luns, const struct mkfs_options *options,
                   struct block_device **device, struct text *why);
void mkfs_luns_close(struct mkfs_luns *luns);

// Puts them into a geometry that was planned for all of them together. 0; -ENOSPC: the first one is
// too small for what must stand there, and `why` says what to do.
int mkfs_luns_name(struct mkfs_luns *luns, struct environment *environment,
                   struct geometry *geometry, struct text *why);

// Whether they may be overwritten (fs/probe/occupied.h), and then claims on what they hold are
// ours, and moved just now. 0 or an error with a sentence in `why`, and no claim is left.
int mkfs_luns_check(struct mkfs_luns *luns, const struct mkfs_options *options,
                    struct stop_request *stop, struct text *why);

// Old signatures go, and further LUNs get their labels; durable. Nothing that stood on them can be
// used from here on. 0 or an error.
int mkfs_luns_begin(struct mkfs_luns *luns, const struct geometry *geometry);
