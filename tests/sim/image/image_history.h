// SPDX-License-Identifier: Apache-2.0
// One seed, one life of a disk image: a guest writes, zeroes, flushes; the image is closed and
// opened, sometimes after a power cut. At many moments, after any single change of the file, what a
// power cut would leave then is opened and read: each sector must hold what the last flush
// promised, or something that was written to it since; and the image can be written and is clean
// again.
//
// Images are VHD and VHDX, dynamic and differencing, some with blocks of which the parent has a
// part, some with a log that waits for its replay.
#pragma once

#include <stdbool.h>
#include <stdint.h>
#include <stdio.h>

enum { IMAGE_HISTORY_FAILURE_BYTES = 512 };

struct image_history_options {
    uint64_t seed;
    bool cuts_everywhere; // after every change; else after some
    FILE *trace;          // NULL: none
};

struct image_history_result {
    uint64_t writes, zeroes, flushes, changes, cuts, crashes, replays, mixed_blocks;
    uint64_t compactions, resizes, relinks, merges;
    bool is_failed;
    char failure[IMAGE_HISTORY_FAILURE_BYTES];
};

void image_history_run(const struct image_history_options *options,
                       struct image_history_result *result);
