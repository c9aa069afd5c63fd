// SPDX-License-Identifier: Apache-2.0
// The core's part in an exported disk: requests that no lane can serve. Holes, first writes,
// flushes and discards, parts of sectors, and everything while this node's right to the file is
// elsewhere.
#pragma once

#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>

#include "fs/export/queue/export_queue.h"

struct export_image;
struct open_file;
struct volume;

struct export_core {
    struct volume *volume;
    struct open_file *file;
    const char *name;           // of the file, for people
    bool is_ending;             // core: who waits at the gate gives up
    atomic_bool is_short;       // it was told that requests wait for space
    struct export_image *image; // NULL: the file is the disk, byte by byte
    _Atomic uint64_t requests;
};

// The function of export_disk: `disk` stands in a struct export_served.
void export_core_forward(struct export_request *request);
bool export_core_is_settled(const struct export_disk *disk);

// Any thread: `request->result` is there. Logs that the disk's machine waits for space, once, and
// that it goes on.
void export_core_tell_space(const struct export_request *request);

struct export_served {
    struct export_disk disk;
    struct export_core core;
    struct export_device *device; // NULL: a file of the volume
};
