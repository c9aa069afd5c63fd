// SPDX-License-Identifier: Apache-2.0
// Saves what a bug report needs and nothing else: every metadata block that fsck.lunfs reads, at
// its own address in a sparse file of the volume's size. So a check of the image finds what a check
// of the volume finds, however damaged it is. What of a block is left out:
// fs/check/dump/image_content.h.
#pragma once

#include <stdbool.h>
#include <stdint.h>

struct block_device;

struct image_request {
    struct block_device *device; // read only; the volume may be in use
    const char *path;            // of the device, for messages
    int out;                     // an empty file
    // The image is then that of the volume after replay, for the journals' records are full of
    // names.
    bool is_scrambled;
};

struct image_report {
    uint64_t saved_count;
    uint64_t skipped_count;   // blocks that could not be read: holes in the image
    uint64_t misplaced_count; // names for which no other one of their length was left
};

// 0; an error of writing; or there is no superblock. Has then said on standard error what of the
// volume could not be looked at.
int image_save(const struct image_request *request, struct image_report *report);
