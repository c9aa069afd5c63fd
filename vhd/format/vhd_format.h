// SPDX-License-Identifier: Apache-2.0
// The VHD format, as published in "Virtual Hard Disk Image Format Specification", version 1.0
// (Microsoft, 2006). All integers are big-endian.
//
//   fixed       │ the disk, sector by sector                               │ footer │
//
//   dynamic,    │ copy of  │ dynamic │ parent   │ block    ║ sector │ data  ║     │        │
//   differencing│ footer   │ header  │ locators │ table    ║ bitmap │       ║ ... │ footer │
//               0          512       1536       table_offset  one block
//
// The block table has 4 bytes a block: the 512-byte sector at which its bitmap begins, the data
// right behind it, or VHD_TABLE_UNUSED. A bitmap has a bit a sector, the highest bit of a byte
// first, and fills whole sectors. In a differencing image it says which sectors the image has; the
// parent has the others. In a dynamic one readers differ in whether they look at it, so every
// writer sets all of it.
//
// The size of the disk: Virtual PC goes by cylinders x heads x sectors, which is a little less than
// current_size; all others go by current_size. Who made the image tells which one counts.
#pragma once

#include <assert.h>
#include <stdbool.h>
#include <stddef.h>

#include "base/endian.h"
#include "base/text.h"

enum {
    VHD_SECTOR_BYTES = 512,
    VHD_HEADER_OFFSET = 512, // where we put it
    VHD_TABLE_OFFSET = 4096, // where we put it: locators have their room in between
    VHD_BLOCK_BYTES_MIN = 4096,
    VHD_BLOCK_BYTES_MAX = 256 << 20,
    VHD_BLOCK_BYTES_DEFAULT = 2 << 20,
    VHD_LOCATOR_COUNT = 8,
    VHD_LOCATOR_BYTES_MAX = 64 << 10,
    VHD_VERSION = 0x00010000,
    VHD_FEATURE_RESERVED = 2, // always set
};
#define VHD_SIZE_BYTES_MAX ((uint64_t)2040 << 30) // what the specification allows a disk
#define VHD_TABLE_UNUSED   UINT32_MAX
#define VHD_NO_HEADER      UINT64_MAX         // data_offset of a fixed image's footer
#define VHD_EPOCH_S        INT64_C(946684800) // 2000-01-01, 00:00 UTC, since 1970

enum vhd_disk_type { VHD_TYPE_FIXED = 2, VHD_TYPE_DYNAMIC = 3, VHD_TYPE_DIFFERENCING = 4 };

struct vhd_footer_disk {
    [[gnu::nonstring]] char cookie[8];         //   0  "conectix"
    be32_t features;                           //   8
    be32_t version;                            //  12  VHD_VERSION
    be64_t data_offset;                        //  16  the dynamic header's, VHD_NO_HEADER
    be32_t time_s;                             //  24  when it was made, since VHD_EPOCH_S
    [[gnu::nonstring]] char creator[4];        //  28  the program that made it
    be32_t creator_version;                    //  32
    [[gnu::nonstring]] char creator_system[4]; //  36  "Wi2k", "Mac "
    be64_t original_size;                      //  40  bytes
    be64_t current_size;                       //  48  bytes
    be16_t cylinders;                          //  56
    uint8_t heads;                             //  58
    uint8_t sectors;                           //  59  a track
    be32_t disk_type;                          //  60  enum vhd_disk_type
    be32_t checksum;                           //  64  see vhd_checksum
    uint8_t uuid[16];                          //  68
    uint8_t has_saved_state;                   //  84
    uint8_t reserved[427];                     //  85  zero
};
static_assert(sizeof(struct vhd_footer_disk) == 512, "a sector");
static_assert(offsetof(struct vhd_footer_disk, disk_type) == 60, "the specification's offset");
static_assert(offsetof(struct vhd_footer_disk, reserved) == 85, "the specification's offset");

// Where a path to the parent stands in the file.
struct vhd_locator_disk {
    char platform[4];  //  0  "W2ru": relative, "W2ku": absolute, UTF-16LE; "MacX": a URL in UTF-8
    be32_t data_space; //  4  what is set aside: sectors by the specification, bytes by most writers
    be32_t data_length; //  8  bytes
    be32_t reserved;    // 12
    be64_t data_offset; // 16  in the file
};
static_assert(sizeof(struct vhd_locator_disk) == 24, "the specification's size");

struct vhd_header_disk {
    [[gnu::nonstring]] char cookie[8];                   //    0  "cxsparse"
    be64_t data_offset;                                  //    8  all ones
    be64_t table_offset;                                 //   16  of the block table
    be32_t version;                                      //   24  VHD_VERSION
    be32_t table_count;                                  //   28  its entries
    be32_t block_size;                                   //   32  bytes, a power of two
    be32_t checksum;                                     //   36  see vhd_checksum
    uint8_t parent_uuid[16];                             //   40
    be32_t parent_time_s;                                //   56  the parent's last change
    be32_t reserved;                                     //   60
    be16_t parent_name[256];                             //   64  UTF-16BE
    struct vhd_locator_disk locators[VHD_LOCATOR_COUNT]; //  576
    uint8_t reserved2[256];                              //  768
};
static_assert(sizeof(struct vhd_header_disk) == 1024, "two sectors");
static_assert(offsetof(struct vhd_header_disk, locators) == 576, "the specification's offset");

// The complement of the sum of all bytes but the four at `checksum`.
uint32_t vhd_checksum(const void *bytes, size_t length, size_t checksum);
void vhd_footer_seal(struct vhd_footer_disk *footer);
void vhd_header_seal(struct vhd_header_disk *header);

bool vhd_footer_has_cookie(const struct vhd_footer_disk *footer);
// Made by blktap (XenServer, XCP-ng): see vhd/batmap.h.
bool vhd_footer_is_xen(const struct vhd_footer_disk *footer);
// The bytes that are set aside for the locator; at least its length, in whole sectors.
uint64_t vhd_locator_room(const struct vhd_locator_disk *locator);
// 0, or the error; `why` gets a sentence with what was found.
int vhd_footer_verify(const struct vhd_footer_disk *footer, struct text *why);
int vhd_header_verify(const struct vhd_header_disk *header, uint64_t size_bytes, struct text *why);

// The guest's disk in bytes, by the rule of the program that made the image.
uint64_t vhd_footer_size_bytes(const struct vhd_footer_disk *footer);
// Sets current_size and the geometry that the specification derives from it.
void vhd_footer_set_size(struct vhd_footer_disk *footer, uint64_t size_bytes);

// Bytes of a block's sector bitmap in the file.
uint32_t vhd_bitmap_bytes(uint32_t block_bytes);
