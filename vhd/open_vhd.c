// SPDX-License-Identifier: Apache-2.0
// Reads a VHD's footer, header, parent locators and block table.
#include <string.h>

#include "base/check.h"
#include "base/cleanup.h"
#include "base/error.h"
#include "base/memory.h"
#include "vhd/batmap.h"
#include "vhd/format/parent_path.h"
#include "vhd/image_private.h"

enum { TABLE_PART_ENTRIES = 16384 };

// --- the footer and its copy -----------------------------------------------------------------

// Virtual PC before 2004 wrote 511 bytes: the last one, which is zero, is missing.
static int read_last_footer(struct vhd_file *file, struct vhd_footer_disk *footer)
{
    if (file->size_bytes < sizeof(*footer))
        return -ERROR_IMAGE_FOOTER;
    int result = vhd_file_read(file, file->size_bytes - sizeof(*footer), footer, sizeof(*footer));
    if (result == 0 && memcmp((char *)footer + 1, "conectix", 8) == 0) {
        memmove(footer, (char *)footer + 1, sizeof(*footer) - 1);
        ((char *)footer)[sizeof(*footer) - 1] = '\0';
    }
    return result;
}

// The last footer counts for a fixed image. With blocks the copy at the beginning does, as for
// other readers: after a power cut the last one may be missing or older.
static int read_footer(struct vhd_image *image, struct text *why)
{
    struct vhd_footer_disk last, copy;
    struct vhd_vhd *vhd = &image->vhd;
    TEXT(ignored, 256);
    int result = read_last_footer(image->file, &last);
    if (result < 0)
        return result;
    result = vhd_file_read(image->file, 0, &copy, sizeof(copy));
    if (result < 0)
        return result;
    int last_result = vhd_footer_verify(&last, why);
    if (last_result == 0 && be32_get(last.disk_type) == VHD_TYPE_FIXED) {
        vhd->footer = last;
        return 0;
    }
    int copy_result = vhd_footer_verify(&copy, &ignored);
    if (copy_result == 0 && be32_get(copy.disk_type) == VHD_TYPE_FIXED)
        copy_result = -ERROR_IMAGE_FOOTER; // a guest's data: a fixed image has no copy
    if (last_result < 0 && copy_result < 0)
        return last_result;
    vhd->is_footer_bad = last_result < 0 || (copy_result == 0 && memcmp(&last, &copy, 512) != 0);
    vhd->is_copy_bad = copy_result < 0;
    vhd->footer = copy_result == 0 ? copy : last;
    if (why->length > 0)
        text_init(why, why->bytes, why->capacity);
    return 0;
}

// --- the parent ------------------------------------------------------------------------------

static char *read_locator(struct vhd_image *image, const struct vhd_locator_disk *locator)
{
    uint32_t length = be32_get(locator->data_length);
    uint64_t offset = be64_get(locator->data_offset);
    if (length == 0 || length > VHD_LOCATOR_BYTES_MAX || offset > image->file->size_bytes)
        return NULL;
    CLEANUP_FREE uint8_t *bytes = memory_new(length);
    if (vhd_file_read(image->file, offset, bytes, length) < 0)
        return NULL;
    if (offset + length > image->end)
        image->end = offset + length;
    return memcmp(locator->platform, "MacX", 4) == 0 ? vhd_path_from_url(bytes, length)
                                                     : vhd_path_from_utf16(bytes, length, false);
}

// Relative paths first, then absolute ones, then the name in the header.
static void read_locators(struct vhd_image *image)
{
    static const char platforms[][5] = {"W2ru", "Wi2r", "W2ku", "MacX"};
    const struct vhd_header_disk *header = &image->vhd.header;
    unsigned count = 0;
    for (size_t p = 0; p < sizeof(platforms) / sizeof(platforms[0]); p++)
        for (unsigned i = 0; i < VHD_LOCATOR_COUNT && count < VHD_LOCATORS_MAX - 1; i++) {
            const struct vhd_locator_disk *locator = &header->locators[i];
            if (memcmp(locator->platform, platforms[p], 4) != 0)
                continue;
            image->locators[count] = read_locator(image, locator);
            count += image->locators[count] != NULL;
        }
    image->locators[count] =
        vhd_path_from_utf16(header->parent_name, sizeof(header->parent_name), true);
}

// The program that made the image expects the space that it set aside for paths to stay there.
static void reserve_locators(struct vhd_image *image)
{
    uint64_t limit = image->file->size_bytes - sizeof(struct vhd_footer_disk);
    for (unsigned i = 0; i < VHD_LOCATOR_COUNT; i++) {
        const struct vhd_locator_disk *locator = &image->vhd.header.locators[i];
        uint64_t offset = be64_get(locator->data_offset), room = vhd_locator_room(locator);
        if (offset <= limit && room <= limit - offset && offset + room > image->end)
            image->end = offset + room;
    }
}

// --- blocks ----------------------------------------------------------------------------------

static void take_entry(struct vhd_image *image, uint64_t block, uint32_t sector)
{
    uint64_t block_bytes = vhd_image_block_bytes(image);
    uint64_t data_offset =
        (uint64_t)sector * VHD_SECTOR_BYTES + vhd_bitmap_bytes((uint32_t)block_bytes);
    // blktap does not clear new blocks: on LVM, sectors that the bitmap lacks hold stale data.
    bool is_mixed = image->kind == VHD_DIFFERENCING || vhd_footer_is_xen(&image->vhd.footer);
    // Some writers end the last block with the disk.
    uint64_t stored_bytes = vhd_image_block_end(image, block) - (block << image->map.block_shift);
    if (sector == VHD_TABLE_UNUSED)
        return;
    if (sector == 0 || data_offset + stored_bytes > image->file->size_bytes) {
        vhd_map_set(&image->map, block, VHD_BLOCK_DAMAGED, 0);
        image->damaged_count++;
        return;
    }
    vhd_map_set(&image->map, block, is_mixed ? VHD_BLOCK_MIXED : VHD_BLOCK_READABLE, data_offset);
    if (data_offset + block_bytes > image->end)
        image->end = data_offset + block_bytes;
}

static int read_table(struct vhd_image *image)
{
    CLEANUP_FREE be32_t *entries = memory_new(TABLE_PART_ENTRIES * sizeof(*entries));
    uint64_t offset = be64_get(image->vhd.header.table_offset);
    for (uint64_t block = 0; block < image->map.block_count; block += TABLE_PART_ENTRIES) {
        uint64_t count = image->map.block_count - block;
        if (count > TABLE_PART_ENTRIES)
            count = TABLE_PART_ENTRIES;
        int result = vhd_file_read(image->file, offset + block * 4, entries, count * 4);
        if (result < 0)
            return result;
        for (uint64_t i = 0; i < count; i++)
            take_entry(image, block + i, be32_get(entries[i]));
    }
    return 0;
}

static int read_blocks(struct vhd_image *image, uint64_t size_bytes, struct text *why)
{
    struct vhd_header_disk *header = &image->vhd.header;
    uint64_t header_offset = be64_get(image->vhd.footer.data_offset);
    image->vhd.header_offset = header_offset;
    int result = vhd_file_read(image->file, header_offset, header, sizeof(*header));
    if (result == -ERROR_IMAGE_BLOCK) {
        text_add(why,
                 "the footer places the dynamic header at offset %llu, but the file has %llu bytes",
                 (unsigned long long)header_offset, (unsigned long long)image->file->size_bytes);
        return -ERROR_IMAGE_HEADER;
    }
    if (result == 0)
        result = vhd_header_verify(header, size_bytes, why);
    if (result < 0)
        return result;
    uint64_t table_offset = be64_get(header->table_offset);
    uint64_t table_end = table_offset + (uint64_t)be32_get(header->table_count) * 4;
    if (table_offset % VHD_SECTOR_BYTES != 0 || table_offset > image->file->size_bytes ||
        table_end > image->file->size_bytes) {
        text_add(why,
                 "the dynamic header places the block table at offsets %llu to %llu, but the file "
                 "has %llu bytes",
                 (unsigned long long)table_offset, (unsigned long long)table_end,
                 (unsigned long long)image->file->size_bytes);
        return -ERROR_IMAGE_HEADER;
    }
    bool has_parent = image->kind == VHD_DIFFERENCING;
    vhd_map_init_blocks(&image->map, size_bytes,
                        (unsigned)__builtin_ctz(be32_get(header->block_size)),
                        has_parent ? VHD_BLOCK_PARENT : VHD_BLOCK_ZEROES);
    image->layout = &vhd_layout_vhd;
    image->end = vhd_round_up(table_end, VHD_SECTOR_BYTES);
    if (header_offset + sizeof(*header) > image->end)
        image->end = header_offset + sizeof(*header);
    if (has_parent)
        read_locators(image);
    reserve_locators(image);
    vhd_batmap_open(image);
    result = image->skips_table ? 0 : read_table(image);
    image->end = vhd_round_up(image->end, VHD_SECTOR_BYTES);
    return result;
}

int vhd_open_vhd(struct vhd_image *image, struct text *why)
{
    int result = read_footer(image, why);
    if (result < 0)
        return result;
    uint64_t size_bytes = vhd_footer_size_bytes(&image->vhd.footer);
    uint32_t type = be32_get(image->vhd.footer.disk_type);
    image->kind = type == VHD_TYPE_FIXED     ? VHD_FIXED
                  : type == VHD_TYPE_DYNAMIC ? VHD_DYNAMIC
                                             : VHD_DIFFERENCING;
    if (image->kind != VHD_FIXED)
        return read_blocks(image, size_bytes, why);
    if (size_bytes > image->file->size_bytes - 511) {
        text_add(why, "the file is truncated: the disk has %llu bytes, the file only %llu",
                 (unsigned long long)size_bytes, (unsigned long long)image->file->size_bytes);
        return -ERROR_IMAGE_SIZE;
    }
    vhd_map_init_linear(&image->map, size_bytes);
    return 0;
}
