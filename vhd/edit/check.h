// SPDX-License-Identifier: Apache-2.0
// Looks for what is wrong with an image's own structure, and puts it right.
//
//   a footer, header or region table whose other copy is good   written again
//   a block that the table places outside the file              reads as if it had never been
//   written blocks that lie over one another, or over tables            get places of their own,
//   each with
//                                                               what it held
//   room at the end that belongs to nothing                     given back; it is no damage
//
// What decides whether an image can be opened at all is not found here but by vhd_image_open.
#pragma once

#include "vhd/vhd.h"

// More that lies over one another is no damage but a table that was made to mislead.
#define VHD_CHECK_OVERLAP_BYTES_MAX ((uint64_t)4 << 30)

struct vhd_check {
    // Called for each finding, with one sentence.
    void (*report)(struct vhd_check *check, const char *sentence);
    uint64_t problem_count;      // that were found
    uint64_t repaired_count;     // of them
    uint64_t data_problem_count; // of them: the disk may not read what was written
    uint64_t lost_bytes;         // behind the end of all that is used
};

// With `is_repair` the image is open for writing, and durable afterwards. An image whose log was in
// effect when it was opened for that has been replayed. Returns an error if it cannot go on.
int vhd_check_image(struct vhd_image *image, bool is_repair, struct vhd_check *check);
