// SPDX-License-Identifier: Apache-2.0
// The VHDX format, as published in [MS-VHDX], "Virtual Hard Disk v2 (VHDX) File Format"
// (Microsoft, revision 2018-09-12). All integers are little-endian, GUIDs as Windows stores them.
//
//   0        64 KiB     128 KiB    192 KiB    256 KiB        1 MiB, in any order, 1 MiB aligned
//   │ file   │ header 1 │ header 2 │ region   │ region   │...│ log │ metadata │ block │ blocks ...
//   │ type   │          │          │ table 1  │ table 2  │   │     │          │ table │
//
// Of the two headers the valid one with the higher sequence number counts. It names the log; the
// region table names metadata and block table; the metadata has the disk's size and block size.
//
// The block table has 8 bytes a block: state, and the megabyte at which its data lies. After every
// `chunk ratio` blocks stands an entry for a block of sector bitmaps, 1 MiB for 2^23 sectors, which
// differencing images use for blocks in state PARTIAL (lowest bit of a byte first):
//
//   │ payload 0 │ ... │ payload r-1 │ bitmap 0 │ payload r │ ... │ payload 2r-1 │ bitmap 1 │ ...
#pragma once

#include <assert.h>
#include <stdbool.h>
#include <stddef.h>

#include "base/endian.h"
#include "base/text.h"

enum {
    VHDX_ALIGNMENT = 1 << 20, // of regions and blocks
    VHDX_TABLE_BYTES = 64 << 10,
    VHDX_HEADER_OFFSET = 64 << 10, // and as much again for the second one
    VHDX_REGIONS_OFFSET = 192 << 10,
    VHDX_BLOCK_BYTES_MIN = 1 << 20,
    VHDX_BLOCK_BYTES_MAX = 256 << 20,
    VHDX_BLOCK_BYTES_DEFAULT = 32 << 20,
    VHDX_TABLE_ENTRIES_MAX = 2047,
    VHDX_OTHERS_MAX = 8,
    VHDX_SECTORS_PER_BITMAP = 1 << 23,
    VHDX_LOG_SECTOR_BYTES = 4096,
    VHDX_LOG_BYTES_MAX = 64 << 20, // what this program replays; others write 1 MiB
};
#define VHDX_SIZE_BYTES_MAX ((uint64_t)64 << 40)

struct vhdx_guid {
    uint8_t bytes[16]; // as they stand in the file
};

struct vhdx_header_disk {
    [[gnu::nonstring]] char signature[4]; //  0  "head"
    le32_t checksum;                      //  4  CRC-32C of the 4096 bytes, this field being zero
    le64_t sequence;                      //  8
    struct vhdx_guid file_write;          // 16  new when somebody begins to change the file
    struct vhdx_guid data_write;          // 32  new when the disk's content begins to change
    struct vhdx_guid log;                 // 48  of the log's valid entries; zero: there are none
    le16_t log_version;                   // 64  0
    le16_t version;                       // 66  1
    le32_t log_length;                    // 68
    le64_t log_offset;                    // 72
    uint8_t reserved[4016];               // 80
};
static_assert(sizeof(struct vhdx_header_disk) == 4096, "the specification's size");
static_assert(offsetof(struct vhdx_header_disk, log_offset) == 72, "the specification's offset");

struct vhdx_region_table_disk {
    [[gnu::nonstring]] char signature[4]; //  0  "regi"
    le32_t checksum;                      //  4  CRC-32C of 64 KiB
    le32_t count;                         //  8  at most VHDX_TABLE_ENTRIES_MAX
    le32_t reserved;                      // 12
    struct vhdx_region_disk {
        struct vhdx_guid type;         //  0
        le64_t offset;                 // 16  in the file
        le32_t length;                 // 24
        le32_t is_required;            // 28  whoever does not know it must not open the file
    } entries[VHDX_TABLE_ENTRIES_MAX]; // 16
};
static_assert(sizeof(struct vhdx_region_disk) == 32, "the specification's size");
static_assert(sizeof(struct vhdx_region_table_disk) <= VHDX_TABLE_BYTES, "fits");

enum { VHDX_ITEM_IS_USER = 1, VHDX_ITEM_IS_DISK = 2, VHDX_ITEM_IS_REQUIRED = 4 };

struct vhdx_metadata_table_disk {
    [[gnu::nonstring]] char signature[8]; //  0  "metadata"
    le16_t reserved;                      //  8
    le16_t count;                         // 10
    uint8_t reserved2[20];                // 12
    struct vhdx_item_disk {
        struct vhdx_guid type;         //  0
        le32_t offset;                 // 16  in the metadata region, behind the table's 64 KiB
        le32_t length;                 // 20
        le32_t flags;                  // 24  VHDX_ITEM_...
        le32_t reserved;               // 28
    } entries[VHDX_TABLE_ENTRIES_MAX]; // 32
};
static_assert(sizeof(struct vhdx_item_disk) == 32, "the specification's size");
static_assert(sizeof(struct vhdx_metadata_table_disk) == VHDX_TABLE_BYTES, "fills it");

enum { VHDX_FILE_LEAVE_ALLOCATED = 1, VHDX_FILE_HAS_PARENT = 2 };

// The parent locator: keys and values in UTF-16LE, somewhere in the item.
struct vhdx_locator_disk {
    struct vhdx_guid type; //  0
    le16_t reserved;       // 16
    le16_t count;          // 18
    struct vhdx_locator_entry_disk {
        le32_t key_offset;   //  0  in the item
        le32_t value_offset; //  4
        le16_t key_length;   //  8  bytes
        le16_t value_length; // 10
    } entries[];             // 20
};
static_assert(sizeof(struct vhdx_locator_entry_disk) == 12, "the specification's size");
static_assert(sizeof(struct vhdx_locator_disk) == 20, "the specification's size");

// An entry of the block table: the state in the lowest three bits, the megabyte from bit 20 on.
enum vhdx_block_state {
    VHDX_BLOCK_ABSENT = 0,    // zeroes; in a differencing image the parent's
    VHDX_BLOCK_UNDEFINED = 1, // anything; we give zeroes
    VHDX_BLOCK_ZERO = 2,
    VHDX_BLOCK_UNMAPPED = 3, // was discarded: anything that it ever was, or zeroes
    VHDX_BLOCK_WHOLE = 6,    // also of a block of bitmaps that is there
    VHDX_BLOCK_PARTIAL = 7,  // the sector bitmap says what is here and what the parent has
};
#define VHDX_BLOCK_STATE(entry)  ((enum vhdx_block_state)((entry)&7))
#define VHDX_BLOCK_OFFSET(entry) ((entry) & ~(uint64_t)(VHDX_ALIGNMENT - 1))

extern const struct vhdx_guid vhdx_region_table, vhdx_region_metadata;
extern const struct vhdx_guid vhdx_item_file, vhdx_item_size, vhdx_item_disk_id,
    vhdx_item_logical_sector, vhdx_item_physical_sector, vhdx_item_parent;
extern const struct vhdx_guid vhdx_locator_type;

static inline bool vhdx_guid_equal(const struct vhdx_guid *a, const struct vhdx_guid *b)
{
    return __builtin_memcmp(a, b, sizeof(*a)) == 0;
}
bool vhdx_guid_is_zero(const struct vhdx_guid *guid);
// Between the file's order and that of text_add_uuid; its own inverse.
void vhdx_guid_swap(const uint8_t from[16], uint8_t to[16]);

// Where things are, once the region table has been read.
struct vhdx_regions {
    uint64_t table_offset, table_bytes; // the block table
    uint64_t metadata_offset, metadata_bytes;
    struct {
        uint64_t offset, bytes;
    } others[VHDX_OTHERS_MAX]; // regions that this program does not know, and may ignore
    unsigned other_count;
};

struct vhdx_metadata {
    uint32_t block_bytes, logical_sector_bytes, physical_sector_bytes;
    bool has_parent, leaves_allocated;
    uint64_t size_bytes;
    struct vhdx_guid disk_id;
};

void vhdx_header_seal(struct vhdx_header_disk *header);
bool vhdx_header_is_valid(const struct vhdx_header_disk *header);
// `bytes`: the whole 64 KiB, of which the checksum is.
void vhdx_region_table_seal(void *bytes);
int vhdx_region_table_decode(const void *bytes, uint64_t file_bytes, struct vhdx_regions *regions,
                             struct text *why);
// Refuses a required item that nobody here knows, and items that leave the region.
int vhdx_metadata_table_verify(const struct vhdx_metadata_table_disk *table, uint64_t region_bytes,
                               struct text *why);
// NULL: there is none of this type.
const struct vhdx_item_disk *vhdx_metadata_item(const struct vhdx_metadata_table_disk *table,
                                                const struct vhdx_guid *type);
int vhdx_metadata_verify(const struct vhdx_metadata *metadata, struct text *why);

// Payload blocks between two entries of sector bitmaps.
uint64_t vhdx_chunk_ratio(uint32_t sector_bytes, uint32_t block_bytes);
// Where the entry of a payload block stands among the table's, and how many entries a disk needs.
uint64_t vhdx_payload_index(uint64_t block, uint64_t chunk_ratio);
uint64_t vhdx_bitmap_index(uint64_t block, uint64_t chunk_ratio);
uint64_t vhdx_table_entries(uint64_t block_count, uint64_t chunk_ratio, bool has_parent);
