// SPDX-License-Identifier: Apache-2.0
// What an open image is, for the files of vhd/ alone. `struct vhd_layout` is the seam between what
// all images have in common (image.c, image_read.c, image_write.c) and what VHD and VHDX do each in
// its own way.
#pragma once

#include <stdatomic.h>

#include "vhd/format/vhd_format.h"
#include "vhd/format/vhdx_format.h"
#include "vhd/vhd.h"

enum { VHD_PENDING_MAX = 1024, VHD_LOCATORS_MAX = 12 };

// An entry of the block table that is to be written: little or big-endian, as it stands there.
struct vhd_entry {
    uint64_t offset; // in the file
    uint8_t bytes[8];
    uint8_t length; // 4 or 8
};

struct vhd_layout {
    // Before the first change of the file: an end behind which nothing stands. With `is_content`
    // also before the first change of what the disk holds: children must notice it.
    int (*begin)(struct vhd_image *image, bool is_content);
    // Makes room for one more block's data behind image->end. It reads as zeroes.
    int (*add_block)(struct vhd_image *image, uint64_t *data_offset);
    // How the table says that the block is in this state, at data_offset if it is in the file.
    struct vhd_entry (*entry)(const struct vhd_image *image, uint64_t block,
                              enum vhd_block_state state, uint64_t data_offset);
    // Which sectors of the block the image itself has: a bit each, the lowest of a byte first.
    int (*read_bitmap)(struct vhd_image *image, uint64_t block, uint8_t *bits);
    // The block's data is durable and whole: says so for good. May leave it to a table entry.
    int (*fill_bitmap)(struct vhd_image *image, uint64_t block);
    // Cuts off what the file has behind image->end.
    int (*trim)(struct vhd_image *image);
};

struct vhd_vhd {
    struct vhd_footer_disk footer;
    struct vhd_header_disk header;
    uint64_t header_offset;
    struct vhd_batmap {
        uint64_t header_offset, map_offset, map_bytes;
    } batmap;                        // all zero: there is none
    bool is_footer_bad, is_copy_bad; // one of the two stands in for the other
};

struct vhd_vhdx {
    struct vhdx_header_disk header; // the current one
    unsigned header_index;          // 0 or 1: where it stands
    struct vhdx_regions regions;
    struct vhdx_metadata metadata;
    uint64_t chunk_ratio;           // payload blocks for one block of sector bitmaps
    struct vhdx_guid parent_write;  // the parent's data_write that this image was made from
    struct vhdx_guid parent_write2; // or this one; zero: there is no second
    struct vhdx_guid next_write;    // for the next change of this image; zero: a new one
    char creator[64];
};

struct vhd_image {
    struct vhd_file *file;
    const struct vhd_layout *layout; // NULL: no blocks
    enum vhd_format format;
    enum vhd_kind kind;
    struct vhd_map map;
    uint32_t sector_bytes, physical_sector_bytes;
    uint64_t end; // of what the image uses of its file, the VHD footer aside
    uint64_t file_bytes;
    uint64_t damaged_count;
    bool has_begun;   // layout->begin has been called
    bool has_changed; // also for content
    bool has_log;
    bool skips_table; // opened only to be measured
    int failure;      // of the first flush that failed
    struct vhd_image *parent;
    char *locators[VHD_LOCATORS_MAX]; // paths to the parent, best first, '/' between names

    // Entries of blocks whose data is written, for the next flush.
    struct vhd_entry *pending;
    _Atomic unsigned pending_count;

    uint8_t *bitmap; // of bitmap_block, one for reads of mixed blocks
    uint64_t bitmap_block;

    struct vhd_vhd vhd;
    struct vhd_vhdx vhdx;
};

static inline uint64_t vhd_image_block_bytes(const struct vhd_image *image)
{
    return (uint64_t)1 << image->map.block_shift;
}

extern const struct vhd_layout vhd_layout_vhd, vhd_layout_vhdx;

// Fill in all that the file says; the image has its file and is zero otherwise.
int vhd_open_vhd(struct vhd_image *image, struct text *why);
int vhd_open_vhdx(struct vhd_image *image, struct text *why);

// The disk's size, without reading the block table. Takes the file over.
int vhd_image_measure(struct vhd_file *file, enum vhd_format format, uint64_t *bytes);
// Takes a block out of the table, with the next flush; `state` says what it reads as.
int vhd_image_drop(struct vhd_image *image, uint64_t block, enum vhd_block_state state);
// Reads all anew after the file's structure has changed.
int vhd_image_reload(struct vhd_image *image, struct text *why);
// Makes the table durable and cuts off what stands behind all that is used.
int vhd_image_cut_off(struct vhd_image *image);
// The bitmap of a mixed block, from the file or the last call.
int vhd_image_bitmap(struct vhd_image *image, uint64_t block, const uint8_t **bits);
// Before any change to the file's structure; refuses a damaged image.
int vhd_image_begin(struct vhd_image *image);
// What the image itself has of the range's first part: as vhd_map_lookup, with mixed blocks taken
// apart; VHD_SOURCE_PARENT where it has nothing.
int vhd_image_own(struct vhd_image *image, uint64_t offset, uint64_t length,
                  struct vhd_extent *extent);
// Whether the first part of a range lies in no file, and reads as zeroes up to its end.
bool vhd_image_is_hole(struct vhd_image *image, uint64_t offset, uint64_t length);
// What the disk has of the block: the last one may be cut.
uint64_t vhd_image_block_end(const struct vhd_image *image, uint64_t block);
// Makes a block whole in the image's own file without a write to it: it reads as before.
int vhd_image_reserve(struct vhd_image *image, uint64_t block);
// A table entry for the next flush; flushes by itself when there are too many.
int vhd_image_note(struct vhd_image *image, struct vhd_entry entry);

static inline uint64_t vhd_round_up(uint64_t value, uint64_t unit)
{
    return (value + unit - 1) / unit * unit;
}

// Writes a VHD's two footers, sealed, so that one is valid at any time; durable.
int vhd_footers_write(struct vhd_image *image);
