// SPDX-License-Identifier: Apache-2.0
// Reads a VHDX's regions, metadata, parent locator and block table.
#include <stdlib.h>
#include <string.h>

#include "base/cleanup.h"
#include "base/error.h"
#include "base/memory.h"
#include "vhd/format/parent_path.h"
#include "vhd/format/vhdx_locator.h"
#include "vhd/image_private.h"
#include "vhd/vhdx_header.h"

enum { TABLE_PART_ENTRIES = 8192 };

static void read_creator(struct vhd_image *image)
{
    uint8_t units[2 * (sizeof(image->vhdx.creator) - 1)];
    if (vhd_file_read(image->file, 8, units, sizeof(units)) < 0)
        return;
    for (size_t i = 0; i < sizeof(units) / 2; i++) {
        bool is_plain = units[2 * i + 1] == 0 && units[2 * i] >= ' ' && units[2 * i] < 127;
        image->vhdx.creator[i] = is_plain ? (char)units[2 * i] : '\0';
    }
}

static int read_regions(struct vhd_image *image, struct text *why)
{
    CLEANUP_FREE void *table = memory_new(VHDX_TABLE_BYTES);
    int result = 0;
    for (unsigned i = 0; i < 2; i++) {
        text_init(why, why->bytes, why->capacity);
        result = vhd_file_read(image->file, VHDX_REGIONS_OFFSET + (uint64_t)i * VHDX_TABLE_BYTES,
                               table, VHDX_TABLE_BYTES);
        if (result == 0)
            result =
                vhdx_region_table_decode(table, image->file->size_bytes, &image->vhdx.regions, why);
        if (result == 0)
            break;
    }
    return result;
}

// --- metadata --------------------------------------------------------------------------------

// The item's first `length` bytes; an item that is not there or shorter is an error.
static int read_item(struct vhd_image *image, const struct vhdx_metadata_table_disk *table,
                     const struct vhdx_guid *type, void *bytes, uint32_t length)
{
    const struct vhdx_item_disk *item = vhdx_metadata_item(table, type);
    if (item == NULL || le32_get(item->length) < length)
        return -ERROR_IMAGE_HEADER;
    return vhd_file_read(image->file, image->vhdx.regions.metadata_offset + le32_get(item->offset),
                         bytes, length);
}

static int read_items(struct vhd_image *image, const struct vhdx_metadata_table_disk *table,
                      struct text *why)
{
    struct vhdx_metadata *metadata = &image->vhdx.metadata;
    le32_t file[2], logical, physical;
    le64_t size;
    int result = read_item(image, table, &vhdx_item_file, file, sizeof(file));
    if (result == 0)
        result = read_item(image, table, &vhdx_item_size, &size, sizeof(size));
    if (result == 0)
        result = read_item(image, table, &vhdx_item_logical_sector, &logical, sizeof(logical));
    if (result == 0)
        result = read_item(image, table, &vhdx_item_physical_sector, &physical, sizeof(physical));
    if (result == 0)
        result = read_item(image, table, &vhdx_item_disk_id, &metadata->disk_id, 16);
    if (result < 0) {
        if (error_is_check(result))
            text_add(why, "the metadata lacks a required item");
        return result;
    }
    metadata->block_bytes = le32_get(file[0]);
    metadata->has_parent = le32_get(file[1]) & VHDX_FILE_HAS_PARENT;
    metadata->leaves_allocated = le32_get(file[1]) & VHDX_FILE_LEAVE_ALLOCATED;
    metadata->size_bytes = le64_get(size);
    metadata->logical_sector_bytes = le32_get(logical);
    metadata->physical_sector_bytes = le32_get(physical);
    return vhdx_metadata_verify(metadata, why);
}

static int read_parent(struct vhd_image *image, const struct vhdx_metadata_table_disk *table,
                       struct text *why)
{
    const struct vhdx_item_disk *item = vhdx_metadata_item(table, &vhdx_item_parent);
    uint32_t length = item == NULL ? 0 : le32_get(item->length);
    struct vhdx_locator locator;
    if (length < sizeof(struct vhdx_locator_disk) || length > VHDX_LOCATOR_BYTES_MAX) {
        text_add(why, "the image is a differencing image, but its metadata has no parent locator");
        return -ERROR_IMAGE_HEADER;
    }
    CLEANUP_FREE uint8_t *bytes = memory_new(length);
    int result = read_item(image, table, &vhdx_item_parent, bytes, length);
    if (result == 0)
        result = vhdx_locator_decode(bytes, length, &locator, why);
    if (result < 0)
        return result;
    image->vhdx.parent_write = locator.write;
    image->vhdx.parent_write2 = locator.write2;
    memcpy(image->locators, locator.paths, sizeof(locator.paths));
    return 0;
}

static int read_metadata(struct vhd_image *image, struct text *why)
{
    const struct vhdx_regions *regions = &image->vhdx.regions;
    CLEANUP_FREE struct vhdx_metadata_table_disk *table = memory_new(sizeof(*table));
    int result = vhd_file_read(image->file, regions->metadata_offset, table, sizeof(*table));
    if (result == 0)
        result = vhdx_metadata_table_verify(table, regions->metadata_bytes, why);
    if (result == 0)
        result = read_items(image, table, why);
    if (result == 0 && image->vhdx.metadata.has_parent)
        result = read_parent(image, table, why);
    return result;
}

// --- blocks ----------------------------------------------------------------------------------

static enum vhd_block_state state_of(const struct vhd_image *image, uint64_t entry)
{
    bool is_child = image->kind == VHD_DIFFERENCING;
    switch (VHDX_BLOCK_STATE(entry)) {
    case VHDX_BLOCK_ABSENT:
        return is_child ? VHD_BLOCK_PARENT : VHD_BLOCK_ZEROES;
    case VHDX_BLOCK_UNDEFINED:
    case VHDX_BLOCK_ZERO:
    case VHDX_BLOCK_UNMAPPED:
        return VHD_BLOCK_ZEROES;
    case VHDX_BLOCK_WHOLE:
        return VHD_BLOCK_WHOLE;
    case VHDX_BLOCK_PARTIAL:
        return is_child ? VHD_BLOCK_MIXED : VHD_BLOCK_DAMAGED;
    default:
        return VHD_BLOCK_DAMAGED;
    }
}

static bool lies_in_file(const struct vhd_image *image, uint64_t offset, uint64_t length)
{
    uint64_t file_bytes = image->file->size_bytes;
    return offset >= VHDX_ALIGNMENT && offset <= file_bytes && length <= file_bytes - offset;
}

static void use_until(struct vhd_image *image, uint64_t offset, uint64_t length)
{
    if (lies_in_file(image, offset, length) && offset + length > image->end)
        image->end = offset + length;
}

static void take_entry(struct vhd_image *image, uint64_t index, uint64_t entry)
{
    uint64_t ratio = image->vhdx.chunk_ratio, offset = VHDX_BLOCK_OFFSET(entry);
    uint64_t block = index - index / (ratio + 1);
    if (index % (ratio + 1) == ratio) {
        use_until(image, offset, VHDX_ALIGNMENT); // sector bitmaps: looked up when they are needed
        return;
    }
    if (block >= image->map.block_count)
        return;
    enum vhd_block_state state = state_of(image, entry);
    bool is_in_file = state == VHD_BLOCK_WHOLE || state == VHD_BLOCK_MIXED;
    // Some writers end the last block with the disk.
    uint64_t stored_bytes = vhd_image_block_end(image, block) - (block << image->map.block_shift);
    if (is_in_file && !lies_in_file(image, offset, stored_bytes))
        state = VHD_BLOCK_DAMAGED;
    image->damaged_count += state == VHD_BLOCK_DAMAGED;
    vhd_map_set(&image->map, block, state, is_in_file && state != VHD_BLOCK_DAMAGED ? offset : 0);
    if (is_in_file && state != VHD_BLOCK_DAMAGED &&
        offset + vhd_image_block_bytes(image) > image->end)
        image->end = offset + vhd_image_block_bytes(image);
    else
        use_until(image, offset, vhd_image_block_bytes(image));
}

static int read_table(struct vhd_image *image, uint64_t entry_count)
{
    CLEANUP_FREE le64_t *entries = memory_new(TABLE_PART_ENTRIES * sizeof(*entries));
    uint64_t offset = image->vhdx.regions.table_offset;
    for (uint64_t index = 0; index < entry_count; index += TABLE_PART_ENTRIES) {
        uint64_t count = entry_count - index;
        if (count > TABLE_PART_ENTRIES)
            count = TABLE_PART_ENTRIES;
        int result = vhd_file_read(image->file, offset + index * 8, entries, count * 8);
        if (result < 0)
            return result;
        for (uint64_t i = 0; i < count; i++)
            if (entries[i].raw != 0)
                take_entry(image, index + i, le64_get(entries[i]));
    }
    return 0;
}

static int read_blocks(struct vhd_image *image, struct text *why)
{
    const struct vhdx_metadata *metadata = &image->vhdx.metadata;
    const struct vhdx_regions *regions = &image->vhdx.regions;
    const struct vhdx_header_disk *header = &image->vhdx.header;
    bool has_parent = metadata->has_parent;
    vhd_map_init_blocks(&image->map, metadata->size_bytes,
                        (unsigned)__builtin_ctz(metadata->block_bytes),
                        has_parent ? VHD_BLOCK_PARENT : VHD_BLOCK_ZEROES);
    uint64_t ratio = vhdx_chunk_ratio(metadata->logical_sector_bytes, metadata->block_bytes);
    uint64_t entries = vhdx_table_entries(image->map.block_count, ratio, has_parent);
    image->vhdx.chunk_ratio = ratio;
    if (entries * 8 > regions->table_bytes) {
        text_add(why,
                 "the block table is too small: it holds %llu entries, but the disk needs %llu",
                 (unsigned long long)regions->table_bytes / 8, (unsigned long long)entries);
        return -ERROR_IMAGE_HEADER;
    }
    image->end = VHDX_ALIGNMENT;
    use_until(image, le64_get(header->log_offset), le32_get(header->log_length));
    use_until(image, regions->table_offset, regions->table_bytes);
    use_until(image, regions->metadata_offset, regions->metadata_bytes);
    for (unsigned i = 0; i < regions->other_count; i++)
        use_until(image, regions->others[i].offset, regions->others[i].bytes);
    return image->skips_table ? 0 : read_table(image, entries);
}

int vhd_open_vhdx(struct vhd_image *image, struct text *why)
{
    int result = vhdx_header_open(image, why);
    if (result == 0)
        result = read_regions(image, why);
    if (result == 0)
        result = read_metadata(image, why);
    if (result < 0)
        return result;
    read_creator(image);
    image->layout = &vhd_layout_vhdx;
    image->kind = image->vhdx.metadata.has_parent         ? VHD_DIFFERENCING
                  : image->vhdx.metadata.leaves_allocated ? VHD_FIXED
                                                          : VHD_DYNAMIC;
    image->sector_bytes = image->vhdx.metadata.logical_sector_bytes;
    image->physical_sector_bytes = image->vhdx.metadata.physical_sector_bytes;
    return read_blocks(image, why);
}
