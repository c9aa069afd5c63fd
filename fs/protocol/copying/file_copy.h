// SPDX-License-Identifier: Apache-2.0
// Copies a file to any volume, and reads only what the copy does not have yet: byte for byte, or a
// disk from one image format to another. A copy fails with -ENOSPC before it takes the volume's
// last free space, for which guests there would have to wait. Functions return 0 or -errno.
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "base/host/progress.h"
#include "fs/protocol/changes.h"

struct stop_request;
struct vhd_image;

// What all copies of one command share. Zeroed, it shows nothing and cannot be stopped.
struct copier {
    struct progress progress;
    struct stop_request *stop; // makes a copy fail with -ECANCELED
    // NULL, or called after each step of a copy. False has the same effect.
    bool (*continues)(void *context);
    // NULL, or called if the volume has less than `bytes` free. Whether it has them now.
    bool (*make_room)(void *context, uint64_t bytes);
    void *context;
    uint64_t copied_bytes;
};

// `to` gets the blocks of `from`. -EXDEV: the two are not on one volume.
int file_copy_clone(int from, int to);
// The bytes of data that `after` does not share with `before`, which may be -1.
int file_copy_count(int before, int after, uint64_t *bytes);
// Nobody writes to `from` meanwhile. `to` has the contents of `before`, a file on the volume of
// `from`; or it is empty, and `before` is -1. On one volume this makes a clone. The result is
// durable. If it does not fit, nothing is written.
int file_copy(struct copier *copier, int before, int from, int to);

// The disk in an image, which has its size in the copy already. Zeroes take no space there.
struct image_copy {
    struct vhd_image *from, *to;
    int file;        // of `to`
    uint64_t offset; // at which it begins
    // What the copy lacks at that offset. `*length` is cut to how far this holds.
    int (*find)(void *context, uint64_t offset, uint64_t *length, enum change *change);
    // Called after every 64 MiB of data: all before that offset has been written.
    int (*mark)(void *context, uint64_t offset);
    void *context;
};
// The caller flushes `to`.
int file_copy_image(struct copier *copier, const struct image_copy *image);

// Owner, extended attributes and mode, of a file or directory.
int file_copy_attributes(int from, int to);
