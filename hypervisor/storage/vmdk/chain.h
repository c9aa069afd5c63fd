// SPDX-License-Identifier: Apache-2.0
// A VMware disk with its snapshots, wherever its files are. Each image is one descriptor, and its
// extents follow one another:
//
//   image 2   web-000002.vmdk   ..##......00....     # data   0 zeroes   . as in the image below
//   image 1   web-000001.vmdk   .###..#.........
//   image 0   web.vmdk          ######..####....
//
// Whoever reads the descriptors builds the chain (qemu_chain.h, vmfs/chain.h). The files are not
// trusted. What returns false has put one sentence into `why`.
#pragma once

#include "vhd/file.h"

struct text;

enum { VMDK_SECTOR_BYTES = 512, VMDK_NAME_BYTES = 256, VMDK_STAMP_BYTES = 64 };

struct vmdk_extent {
    struct vhd_file *file; // several threads may read it; NULL: it was not opened
    uint64_t bytes;
    bool is_flat;
    uint64_t file_offset; // of a flat one's data
    uint64_t revision;    // changes when the file is written or replaced
    bool has_writer;      // the datastore says that a host has it open for writing
};

// A range that an image defines.
struct vmdk_run {
    uint64_t offset, bytes;
    struct vhd_file *file; // NULL: zeroes
    uint64_t file_offset;
};

struct vmdk_image {
    char name[VMDK_NAME_BYTES];
    uint32_t content_id, parent_content_id;
    uint64_t bytes;
    struct vmdk_extent *extents;
    size_t extent_count;

    // After vmdk_chain_load:
    bool is_loaded;
    struct vmdk_run *runs; // in ascending order
    size_t run_count, run_capacity;
};

// Zeroed it is empty.
struct vmdk_chain {
    struct vmdk_image *images; // the base first
    unsigned count;
    void (*release)(void *owner); // closes the files; may be NULL
    void *owner;
};

// The new image is the base. The result is valid until the next call.
struct vmdk_image *vmdk_chain_add_parent(struct vmdk_chain *chain, const char *name,
                                         uint32_t content_id, uint32_t parent_content_id);
void vmdk_image_add_extent(struct vmdk_image *image, struct vmdk_extent extent);
void vmdk_chain_close(struct vmdk_chain *chain);
#define CLEANUP_VMDK_CHAIN __attribute__((cleanup(vmdk_chain_close)))

// Before it is loaded: leaves only the first `bytes` of the base, whose tables are quickly read.
void vmdk_chain_cut_base(struct vmdk_chain *chain, uint64_t bytes);

// False if an extent is compressed, which is for stream.h or qemu-img.
bool vmdk_chain_is_readable(const struct vmdk_chain *chain);
// Reads and verifies the tables of the images from `first` to before `end`, and that each image up
// to `end` belongs to its parent. No guest data is read, and afterwards only an I/O error can keep
// it from being read.
bool vmdk_chain_load(struct vmdk_chain *chain, unsigned first, unsigned end, struct text *why);
// What the loaded images from `first` to before `end` hold at `offset`, the last one winning. False
// if none defines it. In both cases run->bytes says how far that holds.
bool vmdk_chain_find(const struct vmdk_chain *chain, unsigned first, unsigned end, uint64_t offset,
                     struct vmdk_run *run);

// The name of a file of the image that is open for writing, or was not closed; or NULL.
const char *vmdk_image_find_open(const struct vmdk_image *image);
// A text that differs once the image has been written or replaced. Its cost does not depend on the
// image's size.
bool vmdk_image_stamp(const struct vmdk_image *image, char stamp[VMDK_STAMP_BYTES],
                      struct text *why);

// --- between its files ---

// Joins it to the last run if it continues that. False if the image has too many.
bool vmdk_image_add_run(struct vmdk_image *image, struct vmdk_run run, struct text *why);
// Names the file, and returns false.
bool vmdk_fail_to_read(const struct vhd_file *file, int error, struct text *why);
