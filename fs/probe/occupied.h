// SPDX-License-Identifier: Apache-2.0
// What stands on a device already, and whether it may be overwritten.
//
//   another file system, a partition table (libblkid)    only with -f; then its signatures go
//   a lunfs volume                                       only with -f, and never while it is in use
//   a lunfs volume of a newer format                     never: nobody here can tell its heartbeats
//   a LUN that lunfs has encrypted                       never: its heartbeats cannot be seen
//   a test of lunfs qualify                              never: its hosts may still write
#pragma once

#include <stdbool.h>

#include "base/block/block_device.h"
#include "base/host/stop_request.h"
#include "base/text.h"
#include "fs/cluster/fencing/claim.h"

struct occupied {
    struct claim claim;
    bool has_claim;           // of the volume that is to be overwritten
    struct geometry geometry; // of that volume
};

struct occupied_question {
    struct block_device *device; // a block_device_file
    const char *path;
    // All that is to be overwritten, each asked about by itself: a LUN of a volume that begins on
    // one of them may go with it.
    const char *const *paths;
    uint32_t path_count;
    bool is_forced;
    bool hosts_are_fenced;
    bool only_look;            // nothing is written
    struct stop_request *stop; // may give it up; may be NULL
};

// 0: go on, and with a claim on the old volume if there was one. Else -EEXIST, -EBUSY, -ECANCELED
// or another error, nothing was taken, and `why` holds one sentence with the remedy. May take some
// seconds, and on a device with long timeouts minutes, if the volume on it was not left cleanly.
int occupied_check(const struct occupied_question *question, struct occupied *occupied,
                   struct text *why);
