// SPDX-License-Identifier: Apache-2.0
// A file of a snapshot as a disk: its bytes, where it has data, and where it differs from the same
// file in another snapshot. A VHD or VHDX image is the disk that its guest sees.
//
// The files stay open, so nothing depends on the snapshot's name afterwards. Their extent maps are
// read as they are asked for. One caller at a time; a forked process may use its copy.
#pragma once

#include "fs/protocol/changes.h"

struct text;
struct vhd_image;

// One file: the image itself, or one of its parents.
struct disk_layer {
    struct vhd_image *image; // NULL: the file is the disk
    uint64_t inode;
    int file;
    struct changes written; // a window from an empty file to this one
    struct changes changed; // a window from this file to `changed_to`
    const struct disk_layer *changed_to;
};

struct snapshot_disk {
    uint64_t size;
    struct vhd_image *image; // NULL: a raw disk, in `file`
    int file;
    struct disk_layer *layers;
    size_t layer_count;
};

// `path` is the file outside of the snapshot, and need not exist any more. The snapshot is that of
// its directory or of the nearest directory above that has one of this name. `is_raw`: do not
// interpret an image. False with a sentence in `why`; close in any case.
bool snapshot_disk_open(struct snapshot_disk *disk, const char *path, const char *snapshot,
                        bool is_raw, struct text *why);
void snapshot_disk_close(struct snapshot_disk *disk);

// The range is not empty and lies within the disk. These return 0 or a negative error.
int snapshot_disk_read(const struct snapshot_disk *disk, uint64_t offset, void *bytes,
                       size_t length);
// Whether the range begins with anything that may differ from `before`, which is taken to continue
// with zeroes. With a NULL `before`, that is whether it has data. Cuts `*length` to how far the
// answer holds.
int snapshot_disk_compare(const struct snapshot_disk *before, const struct snapshot_disk *disk,
                          uint64_t offset, uint64_t *length, bool *differs);
