// SPDX-License-Identifier: Apache-2.0
// Copies a file to any volume, and reads only what the copy does not have yet. Functions return 0
// or -errno.
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "base/host/progress.h"

struct stop_request;

// What all copies of one command share. Zeroed, it shows nothing and cannot be stopped.
struct copier {
    struct progress progress;
    struct stop_request *stop; // makes a copy fail with -ECANCELED
    // NULL, or called after each step of a copy. False has the same effect.
    bool (*continues)(void *context);
    void *context;
    uint64_t copied_bytes;
};

// `to` gets the blocks of `from`. -EXDEV: the two are not on one volume.
int file_copy_clone(int from, int to);
// The bytes of data that `after` does not share with `before`, which may be -1.
int file_copy_count(int before, int after, uint64_t *bytes);
// Nobody writes to `from` meanwhile. `to` has the contents of `before`, a file on the volume of
// `from`; or it is empty, and `before` is -1. On one volume this makes a clone. The result is
// durable. -ENOSPC before anything is written if the copy would take the volume's last free space,
// for which guests there would have to wait.
int file_copy(struct copier *copier, int before, int from, int to);
// Owner, extended attributes and mode, of a file or directory.
int file_copy_attributes(int from, int to);
