// SPDX-License-Identifier: Apache-2.0
// A life of an image while it is played: image_history.c has what happens in it, image_start.c how
// it begins.
#pragma once

#include "base/random.h"
#include "tests/sim/image/cut_file.h"
#include "tests/sim/image/image_history.h"
#include "tests/sim/image/image_model.h"
#include "vhd/edit/create.h"

enum { IMAGE_WRITE_SECTORS_MAX = 80 };

struct image_history {
    const struct image_history_options *options;
    struct image_history_result *result;
    struct random random;
    struct cut_disk parent, disk;
    struct vhd_create_request request;
    struct vhd_image *image;
    struct image_model model;
    uint8_t *buffer; // a whole disk, read
    uint8_t written[IMAGE_WRITE_SECTORS_MAX * VHD_FILE_SECTOR_BYTES];
    uint64_t next_bytes; // the disk is getting this size; 0: it is not
    bool is_watched;     // cuts are looked at
    bool is_parent_cut;  // the parent is written, too
};

// Makes an image, with a parent if it is to have one, writes to it, and leaves it in a state that
// other writers leave. No image: it has failed.
void image_start(struct image_history *history, bool has_parent);

// The first failure is kept.
void image_fail(struct image_history *history, const char *what, int error);
struct vhd_image *image_open(struct image_history *history, struct cut_disk *disk,
                             bool is_writable);
// What the guest does.
void image_change(struct image_history *history, bool is_zero);
void image_flush(struct image_history *history);
void image_reopen(struct image_history *history);
