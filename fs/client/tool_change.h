// SPDX-License-Identifier: Apache-2.0
// Changing the superblock of a volume that nobody has mounted: for the verbs that do to a device
// what the daemon does to a mount.
//
//   device, alone on this host ─► claim: nobody else anywhere (rule 15) ─► superblock read again
//   ─► changed ─► written ─► claim given back
#pragma once

#include "base/text.h"
#include "fs/format/format.h"

struct block_device;
struct environment;
struct volume_file_finder;

// Makes the geometry that is the one that shall be. 0 or a negative error, with a sentence in
// `why`. May write to the device what the new geometry speaks of.
struct tool_change {
    int (*run)(struct tool_change *change, struct geometry *geometry, struct text *why);
    struct volume_file_finder *finder; // of the further LUNs; NULL: by label and stamp
    struct block_device *device;       // set for `run`, as are these
    struct environment *environment;
    uint64_t version;           // of blocks that `run` writes
    bool is_clean;              // the volume was unmounted cleanly: no journal needs replay
    unsigned spread_copy_count; // written after the change (fs/format/spread_copies.h)
};

// TOOL_EXIT_OK with what the volume is now in `geometry`; else the reason was printed.
int tool_change_device(const char *path, struct tool_change *change, struct geometry *geometry);
