// SPDX-License-Identifier: Apache-2.0
#include "vhd/format/vhdx_format.h"

#include <string.h>

#include "base/crc32c.h"
#include "base/error.h"

// --- GUIDs -----------------------------------------------------------------------------------

// The first three groups are little-endian integers, the rest are bytes.
#define GUID(a, b, c, ...)                                                                         \
    {                                                                                              \
        {                                                                                          \
            (a) & 255, (a) >> 8 & 255, (a) >> 16 & 255, (uint32_t)(a) >> 24, (b)&255, (b) >> 8,    \
                (c)&255, (c) >> 8, __VA_ARGS__                                                     \
        }                                                                                          \
    }

const struct vhdx_guid vhdx_region_table =
    GUID(0x2dc27766, 0xf623, 0x4200, 0x9d, 0x64, 0x11, 0x5e, 0x9b, 0xfd, 0x4a, 0x08);
const struct vhdx_guid vhdx_region_metadata =
    GUID(0x8b7ca206, 0x4790, 0x4b9a, 0xb8, 0xfe, 0x57, 0x5f, 0x05, 0x0f, 0x88, 0x6e);
const struct vhdx_guid vhdx_item_file =
    GUID(0xcaa16737, 0xfa36, 0x4d43, 0xb3, 0xb6, 0x33, 0xf0, 0xaa, 0x44, 0xe7, 0x6b);
const struct vhdx_guid vhdx_item_size =
    GUID(0x2fa54224, 0xcd1b, 0x4876, 0xb2, 0x11, 0x5d, 0xbe, 0xd8, 0x3b, 0xf4, 0xb8);
const struct vhdx_guid vhdx_item_disk_id =
    GUID(0xbeca12ab, 0xb2e6, 0x4523, 0x93, 0xef, 0xc3, 0x09, 0xe0, 0x00, 0xc7, 0x46);
const struct vhdx_guid vhdx_item_logical_sector =
    GUID(0x8141bf1d, 0xa96f, 0x4709, 0xba, 0x47, 0xf2, 0x33, 0xa8, 0xfa, 0xab, 0x5f);
const struct vhdx_guid vhdx_item_physical_sector =
    GUID(0xcda348c7, 0x445d, 0x4471, 0x9c, 0xc9, 0xe9, 0x88, 0x52, 0x51, 0xc5, 0x56);
const struct vhdx_guid vhdx_item_parent =
    GUID(0xa8d35f2d, 0xb30b, 0x454d, 0xab, 0xf7, 0xd3, 0xd8, 0x48, 0x34, 0xab, 0x0c);
const struct vhdx_guid vhdx_locator_type =
    GUID(0xb04aefb7, 0xd19e, 0x4a81, 0xb7, 0x89, 0x25, 0xb8, 0xe9, 0x44, 0x59, 0x13);

bool vhdx_guid_is_zero(const struct vhdx_guid *guid)
{
    static const struct vhdx_guid zero;
    return vhdx_guid_equal(guid, &zero);
}

void vhdx_guid_swap(const uint8_t from[16], uint8_t to[16])
{
    static const uint8_t order[16] = {3, 2, 1, 0, 5, 4, 7, 6, 8, 9, 10, 11, 12, 13, 14, 15};
    uint8_t copy[16];
    memcpy(copy, from, sizeof(copy));
    for (unsigned i = 0; i < 16; i++)
        to[i] = copy[order[i]];
}

// --- headers ---------------------------------------------------------------------------------

// CRC-32C with the four bytes at offset 4 taken as zero.
static uint32_t checksum(const void *bytes, size_t length)
{
    static const uint8_t zero[4];
    uint32_t crc = crc32c(0, bytes, 4);
    crc = crc32c(crc, zero, 4);
    return crc32c(crc, (const uint8_t *)bytes + 8, length - 8);
}

void vhdx_header_seal(struct vhdx_header_disk *header)
{
    header->checksum = le32_make(checksum(header, sizeof(*header)));
}

bool vhdx_header_is_valid(const struct vhdx_header_disk *header)
{
    return memcmp(header->signature, "head", 4) == 0 &&
           le32_get(header->checksum) == checksum(header, sizeof(*header));
}

void vhdx_region_table_seal(void *bytes)
{
    struct vhdx_region_table_disk *table = bytes;
    table->checksum = le32_make(checksum(bytes, VHDX_TABLE_BYTES));
}

// --- regions ---------------------------------------------------------------------------------

static int take_region(const struct vhdx_region_disk *entry, uint64_t file_bytes,
                       struct vhdx_regions *regions, struct text *why)
{
    uint64_t offset = le64_get(entry->offset), length = le32_get(entry->length);
    bool is_table = vhdx_guid_equal(&entry->type, &vhdx_region_table), is_known = true;
    if (!is_table && !vhdx_guid_equal(&entry->type, &vhdx_region_metadata)) {
        if (le32_get(entry->is_required) & 1) {
            text_add(why, "the region table has an unsupported required region");
            return -ERROR_IMAGE_FEATURE;
        }
        is_known = false;
    }
    if (offset < VHDX_ALIGNMENT || offset % VHDX_ALIGNMENT != 0 || offset > file_bytes ||
        length > file_bytes - offset || length < VHDX_TABLE_BYTES) {
        text_add(why,
                 "the region table has an invalid location for the %s: offset %llu, %llu bytes, in "
                 "a file of %llu bytes",
                 is_table   ? "block table"
                 : is_known ? "metadata"
                            : "region",
                 (unsigned long long)offset, (unsigned long long)length,
                 (unsigned long long)file_bytes);
        return -ERROR_IMAGE_HEADER;
    }
    if (!is_known) {
        if (regions->other_count == VHDX_OTHERS_MAX) {
            text_add(why, "the region table has more than %d unknown regions", VHDX_OTHERS_MAX);
            return -ERROR_IMAGE_FEATURE;
        }
        regions->others[regions->other_count].offset = offset;
        regions->others[regions->other_count++].bytes = length;
        return 0;
    }
    *(is_table ? &regions->table_offset : &regions->metadata_offset) = offset;
    *(is_table ? &regions->table_bytes : &regions->metadata_bytes) = length;
    return 0;
}

int vhdx_region_table_decode(const void *bytes, uint64_t file_bytes, struct vhdx_regions *regions,
                             struct text *why)
{
    const struct vhdx_region_table_disk *table = bytes;
    *regions = (struct vhdx_regions){0};
    if (memcmp(table->signature, "regi", 4) != 0 ||
        le32_get(table->checksum) != checksum(bytes, VHDX_TABLE_BYTES) ||
        le32_get(table->count) > VHDX_TABLE_ENTRIES_MAX) {
        text_add(why, "the region table is damaged");
        return -ERROR_IMAGE_HEADER;
    }
    for (uint32_t i = 0; i < le32_get(table->count); i++) {
        int result = take_region(&table->entries[i], file_bytes, regions, why);
        if (result < 0)
            return result;
    }
    if (regions->table_bytes != 0 && regions->metadata_bytes != 0)
        return 0;
    text_add(why, "the region table has no entry for the %s",
             regions->table_bytes == 0 ? "block table" : "metadata");
    return -ERROR_IMAGE_HEADER;
}

// --- metadata --------------------------------------------------------------------------------

static bool is_known_item(const struct vhdx_guid *type)
{
    const struct vhdx_guid *const known[] = {
        &vhdx_item_file,
        &vhdx_item_size,
        &vhdx_item_disk_id,
        &vhdx_item_logical_sector,
        &vhdx_item_physical_sector,
        &vhdx_item_parent,
    };
    for (size_t i = 0; i < sizeof(known) / sizeof(known[0]); i++)
        if (vhdx_guid_equal(type, known[i]))
            return true;
    return false;
}

int vhdx_metadata_table_verify(const struct vhdx_metadata_table_disk *table, uint64_t region_bytes,
                               struct text *why)
{
    if (memcmp(table->signature, "metadata", 8) != 0 ||
        le16_get(table->count) > VHDX_TABLE_ENTRIES_MAX) {
        text_add(why, "the metadata table is damaged");
        return -ERROR_IMAGE_HEADER;
    }
    for (unsigned i = 0; i < le16_get(table->count); i++) {
        const struct vhdx_item_disk *item = &table->entries[i];
        uint64_t offset = le32_get(item->offset), length = le32_get(item->length);
        if (length != 0 && (offset < VHDX_TABLE_BYTES || offset + length > region_bytes)) {
            text_add(why, "metadata item %u is outside the metadata region", i);
            return -ERROR_IMAGE_HEADER;
        }
        if ((le32_get(item->flags) & VHDX_ITEM_IS_REQUIRED) && !is_known_item(&item->type)) {
            text_add(why, "metadata item %u is required but not supported", i);
            return -ERROR_IMAGE_FEATURE;
        }
    }
    return 0;
}

const struct vhdx_item_disk *vhdx_metadata_item(const struct vhdx_metadata_table_disk *table,
                                                const struct vhdx_guid *type)
{
    for (unsigned i = 0; i < le16_get(table->count); i++)
        if (vhdx_guid_equal(&table->entries[i].type, type))
            return &table->entries[i];
    return NULL;
}

static bool is_sector_size(uint32_t bytes)
{
    return bytes == 512 || bytes == 4096;
}

int vhdx_metadata_verify(const struct vhdx_metadata *metadata, struct text *why)
{
    uint32_t block = metadata->block_bytes;
    if (block < VHDX_BLOCK_BYTES_MIN || block > VHDX_BLOCK_BYTES_MAX ||
        (block & (block - 1)) != 0) {
        text_add(why,
                 "the metadata has an invalid block size of %u bytes: must be a power of two from "
                 "1 to 256 MiB",
                 block);
        return -ERROR_IMAGE_HEADER;
    }
    if (!is_sector_size(metadata->logical_sector_bytes) ||
        !is_sector_size(metadata->physical_sector_bytes)) {
        text_add(why,
                 "the metadata has invalid sector sizes (logical %u, physical %u): each must be "
                 "512 or 4096",
                 metadata->logical_sector_bytes, metadata->physical_sector_bytes);
        return -ERROR_IMAGE_HEADER;
    }
    if (metadata->size_bytes == 0 || metadata->size_bytes > VHDX_SIZE_BYTES_MAX ||
        metadata->size_bytes % metadata->logical_sector_bytes != 0) {
        text_add(why,
                 "the metadata has an invalid disk size of %llu bytes: must be a multiple of the "
                 "sector size, at most 64 TiB",
                 (unsigned long long)metadata->size_bytes);
        return -ERROR_IMAGE_SIZE;
    }
    return 0;
}

// --- the block table -------------------------------------------------------------------------

uint64_t vhdx_chunk_ratio(uint32_t sector_bytes, uint32_t block_bytes)
{
    return (uint64_t)VHDX_SECTORS_PER_BITMAP * sector_bytes / block_bytes;
}

uint64_t vhdx_payload_index(uint64_t block, uint64_t chunk_ratio)
{
    return block + block / chunk_ratio;
}

uint64_t vhdx_bitmap_index(uint64_t block, uint64_t chunk_ratio)
{
    return (block / chunk_ratio + 1) * (chunk_ratio + 1) - 1;
}

uint64_t vhdx_table_entries(uint64_t block_count, uint64_t chunk_ratio, bool has_parent)
{
    if (has_parent)
        return (block_count + chunk_ratio - 1) / chunk_ratio * (chunk_ratio + 1);
    return block_count + (block_count - 1) / chunk_ratio;
}
