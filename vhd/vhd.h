// SPDX-License-Identifier: Apache-2.0
// Disk images: raw, VHD and VHDX; fixed, dynamic and differencing. docs/internals/vhd.md has the
// overview.
//
//   open ──► vhd_image_map ──► any thread: where does this range lie?  (vhd/map.h)
//        └─► read, write, zero, flush: one caller at a time
//
// A write to a block that is in the file changes nothing else; threads may do it themselves, at the
// place that the map names. A write to a block that is not there yet goes through vhd_image_write:
//
//   1. plan       the block gets room at the end of the file; nothing refers to it
//   2. data       is written there, with what the parent has around it
//   3. in memory  the map names the block: it is read and written in place from now on
//   4. at flush   the data is made durable, then the block table is written, then that is durable
//
// so a power cut at any moment leaves an image whose table names whole blocks only. What was
// written since the last flush may be lost, as on any disk.
//
// Errors are negative (base/error.h). `why` gets one sentence with what was found where; it may
// be NULL.
#pragma once

#include "base/text.h"
#include "vhd/file.h"
#include "vhd/map.h"

enum vhd_format {
    VHD_FORMAT_AUTO, // VHD or VHDX by what the file holds; never raw: a guest could write a header
    VHD_FORMAT_RAW,
    VHD_FORMAT_VHD,
    VHD_FORMAT_VHDX,
};
enum vhd_kind { VHD_FIXED, VHD_DYNAMIC, VHD_DIFFERENCING };

enum { VHD_CHAIN_MAX = 256 }; // images over one another, the one that was opened included

struct vhd_image;

struct vhd_information {
    enum vhd_format format;
    enum vhd_kind kind;
    uint64_t size_bytes;    // of the guest's disk
    uint64_t file_bytes;    // when it was opened
    uint64_t block_bytes;   // 0: there are no blocks
    uint64_t block_count;   // that the disk has
    uint64_t blocks_stored; // that are in the file
    uint64_t blocks_damaged;
    uint32_t sector_bytes;          // logical, that the guest sees
    uint32_t physical_sector_bytes; // that it is told
    uint8_t uuid[16];               // as text_add_uuid prints it
    char creator[64];               // the program that made it, as far as it can be told
    bool has_log;                   // VHDX: was not closed cleanly; its log is in effect
    const char *parent_name;        // the best path that the image names; NULL: it has no parent
    uint8_t parent_uuid[16];
    int64_t parent_modified_s; // since 1970, VHD only; 0: not recorded
};

// Takes the file over: it is closed with the image, and if this fails. A read-only file gives a
// read-only image. A differencing image can be read when its parent is there: vhd_chain_open.
int vhd_image_open(struct vhd_file *file, enum vhd_format format, struct vhd_image **image,
                   struct text *why);
// Commits what is pending (its error) and closes the parents as well. NULL is fine.
int vhd_image_close(struct vhd_image *image);

const struct vhd_map *vhd_image_map(const struct vhd_image *image);
struct vhd_file *vhd_image_file(const struct vhd_image *image);
struct vhd_image *vhd_image_parent(const struct vhd_image *image); // NULL: none, or not opened
void vhd_image_information(const struct vhd_image *image, struct vhd_information *information);

// The range lies inside the disk; it need not be aligned.
int vhd_image_read(struct vhd_image *image, uint64_t offset, void *buffer, size_t length);
int vhd_image_write(struct vhd_image *image, uint64_t offset, const void *buffer, size_t length);
// Once, durably, before the first thread writes in place: the disk's content changes from now on,
// which its children have to notice. vhd_image_write and vhd_image_zero see to it themselves.
int vhd_image_begin_writes(struct vhd_image *image);
// The range reads as zeroes; takes space only where a parent would show through.
int vhd_image_zero(struct vhd_image *image, uint64_t offset, uint64_t length);
// All that was written before is durable, whoever wrote it.
int vhd_image_flush(struct vhd_image *image);
// False: a flush of the file alone does the same as vhd_image_flush. Any thread may ask.
bool vhd_image_has_pending(const struct vhd_image *image);

// Any number of callers may read a range that needs none, beside the one of all other calls.
bool vhd_image_needs_bitmap(const struct vhd_image *image, uint64_t offset, uint64_t length);

// Where the first part of a range lies in the whole chain: `holder` has it at file_offset, or
// nobody has (VHD_SOURCE_ZEROES). Reads a sector bitmap if it must.
int vhd_image_find(struct vhd_image *image, uint64_t offset, uint64_t length,
                   struct vhd_image **holder, struct vhd_extent *extent);
