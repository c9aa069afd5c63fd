// SPDX-License-Identifier: Apache-2.0
// Each step leaves an image of the old or the new size (rule 38). What stands in blocks behind the
// end goes before the size changes, or it would come back when the disk grows again (rule 33).
#include "vhd/edit/resize.h"

#include <errno.h>
#include <string.h>

#include "base/cleanup.h"
#include "base/error.h"
#include "base/memory.h"
#include "vhd/batmap.h"
#include "vhd/edit/create_private.h"
#include "vhd/image_private.h"
#include "vhd/vhdx_header.h"

enum { PART_BYTES = 64 << 10 };

// --- blocks ----------------------------------------------------------------------------------

// The last block may go on behind the end of the disk: that part has to read as zeroes once it is
// the disk's, whoever wrote there, and whatever a parent has.
static int clear_last_block(struct vhd_image *image)
{
    uint64_t last = (image->map.size_bytes - 1) >> image->map.block_shift;
    uint64_t within = image->map.size_bytes - (last << image->map.block_shift);
    uint64_t block_bytes = vhd_image_block_bytes(image);
    enum vhd_block_state state = vhd_map_state(&image->map, last);
    if (within == block_bytes || state == VHD_BLOCK_ZEROES)
        return 0;
    int result = vhd_image_reserve(image, last);
    if (result < 0)
        return result;
    return vhd_file_zero(image->file, vhd_map_data_offset(&image->map, last) + within,
                         block_bytes - within);
}

// New blocks of a child must not show what a larger parent has there.
static int hide_parent(struct vhd_image *image, uint64_t size_bytes)
{
    uint64_t parent_bytes = image->parent == NULL ? 0 : image->parent->map.size_bytes;
    uint64_t end = size_bytes < parent_bytes ? size_bytes : parent_bytes, data_offset = 0;
    int result = 0;
    for (uint64_t i = image->map.block_count; result == 0 && i << image->map.block_shift < end;
         i++) {
        enum vhd_block_state state = VHD_BLOCK_ZEROES;
        if (image->format == VHD_FORMAT_VHD) { // it has no word for zeroes
            state = VHD_BLOCK_WHOLE;
            result = image->layout->add_block(image, &data_offset);
        }
        if (result == 0)
            result = vhd_image_note(image, image->layout->entry(image, i, state, data_offset));
    }
    return result < 0 ? result : vhd_image_flush(image);
}

static int drop_blocks(struct vhd_image *image, uint64_t size_bytes)
{
    struct vhd_map *map = &image->map;
    uint64_t first = (size_bytes + vhd_image_block_bytes(image) - 1) >> map->block_shift;
    int result = 0;
    for (uint64_t i = vhd_map_next(map, first); result == 0 && i < map->block_count;
         i = vhd_map_next(map, i + 1))
        result = vhd_image_drop(image, i, map->absent);
    return result < 0 ? result : vhd_image_cut_off(image);
}

// Copies a block table to the end of the file, where it has room to grow. `filler`: of new entries.
static int move_table(struct vhd_image *image, uint64_t from, uint64_t bytes, uint64_t to,
                      uint64_t new_bytes, uint8_t filler)
{
    CLEANUP_FREE uint8_t *buffer = memory_new(PART_BYTES);
    int result = 0;
    for (uint64_t done = 0; result == 0 && done < new_bytes; done += PART_BYTES) {
        uint64_t part = new_bytes - done < PART_BYTES ? new_bytes - done : PART_BYTES;
        uint64_t old = done >= bytes ? 0 : bytes - done < part ? bytes - done : part;
        memset(buffer, filler, PART_BYTES);
        if (old > 0)
            result = vhd_file_read(image->file, from + done, buffer, old);
        if (result == 0)
            result = vhd_file_write(image->file, to + done, buffer, part);
    }
    return result < 0 ? result : vhd_file_flush(image->file);
}

// --- VHD -------------------------------------------------------------------------------------

// Only the header's first sector changes, so it cannot tear.
static int grow_vhd_table(struct vhd_image *image, uint64_t count)
{
    struct vhd_header_disk *header = &image->vhd.header;
    uint64_t old_bytes = (uint64_t)be32_get(header->table_count) * 4;
    uint64_t bytes = vhd_round_up(count * 4, VHD_SECTOR_BYTES), place = image->end;
    if (count <= be32_get(header->table_count))
        return 0;
    int result = vhd_file_write(image->file, place + bytes, &image->vhd.footer, VHD_SECTOR_BYTES);
    if (result == 0)
        result = move_table(image, be64_get(header->table_offset), old_bytes, place, bytes, 0xff);
    if (result < 0)
        return result;
    image->end = place + bytes;
    header->table_offset = be64_make(place);
    header->table_count = be32_make((uint32_t)count);
    vhd_header_seal(header);
    result = vhd_file_write(image->file, image->vhd.header_offset, header, VHD_SECTOR_BYTES);
    return result < 0 ? result : vhd_file_flush(image->file);
}

// Makes one of Xen's images a plain VHD, which blktap opens without looking for a batmap. What only
// Xen's images may rely on goes first: the bitmaps of a dynamic image, and a stale parent time.
static int make_plain(struct vhd_image *image)
{
    struct vhd_header_disk *header = &image->vhd.header;
    const struct vhd_map *map = &image->map;
    bool needs_bitmaps = image->kind == VHD_DIFFERENCING &&
                         be32_get(image->vhd.footer.creator_version) >= VHD_VERSION;
    int result = 0;
    for (uint64_t i = vhd_map_next(map, 0); !needs_bitmaps && result == 0 && i < map->block_count;
         i = vhd_map_next(map, i + 1)) {
        if (vhd_map_state(map, i) == VHD_BLOCK_MIXED)
            result = vhd_image_reserve(image, i);
    }
    header->parent_time_s = be32_make(0);
    vhd_header_seal(header);
    if (result == 0)
        result = vhd_file_write(image->file, image->vhd.header_offset, header, VHD_SECTOR_BYTES);
    if (result == 0)
        result = vhd_image_flush(image);
    if (result < 0)
        return result;
    memcpy(image->vhd.footer.creator, "win ", 4);
    image->vhd.batmap = (struct vhd_batmap){0};
    return vhd_footers_write(image);
}

static int resize_vhd(struct vhd_image *image, uint64_t size_bytes)
{
    uint64_t block_bytes = vhd_image_block_bytes(image);
    bool is_xen = vhd_footer_is_xen(&image->vhd.footer);
    int result = is_xen && !vhd_batmap_fits(image, size_bytes) ? make_plain(image) : 0;
    if (result == 0)
        result = grow_vhd_table(image, (size_bytes + block_bytes - 1) / block_bytes);
    if (result == 0)
        result = hide_parent(image, size_bytes);
    vhd_footer_set_size(&image->vhd.footer, size_bytes);
    // A creator whose images go by their geometry would have the size cut to that.
    if (!is_xen)
        memcpy(image->vhd.footer.creator, "win ", 4);
    return result < 0 ? result : vhd_footers_write(image);
}

// The footer is all that tells a fixed disk's size, and it is the last sector of the file.
static int put_footer(struct vhd_image *image, uint64_t offset)
{
    vhd_footer_seal(&image->vhd.footer);
    int result = vhd_file_write(image->file, offset, &image->vhd.footer, VHD_SECTOR_BYTES);
    return result < 0 ? result : vhd_file_flush(image->file);
}

static int resize_fixed(struct vhd_image *image, uint64_t size_bytes)
{
    struct vhd_footer_disk *footer = &image->vhd.footer;
    uint64_t old_bytes = image->map.size_bytes, file_bytes = image->file->size_bytes;
    uint64_t end = file_bytes < size_bytes ? file_bytes : size_bytes;
    int result = 0;
    if (size_bytes >
        old_bytes) { // the old size at the new end, then the old footer's place is cleared
        result = put_footer(image, size_bytes);
        if (result == 0)
            result = vhd_file_zero(image->file, old_bytes, end - old_bytes);
        if (result == 0)
            result = vhd_file_flush(image->file);
    }
    vhd_footer_set_size(footer, size_bytes);
    memcpy(footer->creator, "win ", 4);
    if (result == 0 && size_bytes < old_bytes) // the new size at the old end, then it may move
        result = put_footer(image, file_bytes - sizeof(*footer));
    if (result == 0)
        result = put_footer(image, size_bytes);
    if (result == 0)
        result = vhd_file_resize(image->file, size_bytes + sizeof(*footer));
    return result < 0 ? result : vhd_file_flush(image->file);
}

// --- VHDX ------------------------------------------------------------------------------------

// Writes both region tables, one after the other, so that one is valid at any time.
static int place_table(struct vhd_image *image, uint64_t offset, uint64_t bytes)
{
    CLEANUP_FREE struct vhdx_region_table_disk *table = memory_new(VHDX_TABLE_BYTES);
    struct vhdx_regions regions;
    TEXT(why, 256);
    int result = -ERROR_IMAGE_HEADER;
    for (unsigned i = 0; i < 2 && result < 0; i++) {
        result = vhd_file_read(image->file, VHDX_REGIONS_OFFSET + (uint64_t)i * VHDX_TABLE_BYTES,
                               table, VHDX_TABLE_BYTES);
        if (result == 0)
            result = vhdx_region_table_decode(table, image->file->size_bytes, &regions, &why);
    }
    for (uint32_t i = 0; result == 0 && i < le32_get(table->count); i++)
        if (vhdx_guid_equal(&table->entries[i].type, &vhdx_region_table)) {
            table->entries[i].offset = le64_make(offset);
            table->entries[i].length = le32_make((uint32_t)bytes);
        }
    vhdx_region_table_seal(table);
    for (unsigned i = 0; i < 2 && result == 0; i++) {
        result = vhd_file_write(image->file, VHDX_REGIONS_OFFSET + (uint64_t)i * VHDX_TABLE_BYTES,
                                table, VHDX_TABLE_BYTES);
        if (result == 0)
            result = vhd_file_flush(image->file);
    }
    return result;
}

static int grow_vhdx_table(struct vhd_image *image, uint64_t block_count)
{
    struct vhdx_regions *regions = &image->vhdx.regions;
    bool has_parent = image->kind == VHD_DIFFERENCING;
    uint64_t bytes = vhd_round_up(
        vhdx_table_entries(block_count, image->vhdx.chunk_ratio, has_parent) * 8, VHDX_ALIGNMENT);
    if (bytes <= regions->table_bytes)
        return 0;
    uint64_t place = vhd_round_up(image->end, VHDX_ALIGNMENT);
    int result = vhd_file_resize(image->file, place + bytes);
    if (result == 0)
        result = move_table(image, regions->table_offset, regions->table_bytes, place, bytes, 0);
    if (result == 0)
        result = place_table(image, place, bytes);
    if (result < 0)
        return result;
    regions->table_offset = place;
    regions->table_bytes = bytes;
    image->end = place + bytes;
    return 0;
}

// Of a fixed image new blocks are there from the beginning on.
static int add_fixed_blocks(struct vhd_image *image, uint64_t block_count)
{
    int result = 0;
    for (uint64_t i = image->map.block_count; result == 0 && i < block_count; i++) {
        uint64_t data_offset;
        result = image->layout->add_block(image, &data_offset);
        if (result == 0)
            result =
                vhd_image_note(image, image->layout->entry(image, i, VHD_BLOCK_WHOLE, data_offset));
    }
    return result < 0 ? result : vhd_image_flush(image);
}

static int write_size(struct vhd_image *image, uint64_t size_bytes)
{
    CLEANUP_FREE struct vhdx_metadata_table_disk *table = memory_new(sizeof(*table));
    uint64_t region = image->vhdx.regions.metadata_offset;
    le64_t size = le64_make(size_bytes);
    int result = vhd_file_read(image->file, region, table, sizeof(*table));
    if (result < 0)
        return result;
    const struct vhdx_item_disk *item = vhdx_metadata_item(table, &vhdx_item_size);
    if (item == NULL)
        return -ERROR_IMAGE_HEADER;
    result = vhd_file_write(image->file, region + le32_get(item->offset), &size, sizeof(size));
    return result < 0 ? result : vhd_file_flush(image->file);
}

static int resize_vhdx(struct vhd_image *image, uint64_t size_bytes)
{
    uint64_t block_bytes = vhd_image_block_bytes(image);
    uint64_t block_count = (size_bytes + block_bytes - 1) / block_bytes;
    int result = grow_vhdx_table(image, block_count);
    if (result == 0)
        result = hide_parent(image, size_bytes);
    if (result == 0 && image->kind == VHD_FIXED)
        result = add_fixed_blocks(image, block_count);
    return result < 0 ? result : write_size(image, size_bytes);
}

// --- all of it -------------------------------------------------------------------------------

static int check_size(const struct vhd_image *image, uint64_t size_bytes, struct text *why)
{
    uint64_t most = image->format == VHD_FORMAT_VHD    ? VHD_SIZE_BYTES_MAX
                    : image->format == VHD_FORMAT_VHDX ? VHDX_SIZE_BYTES_MAX
                                                       : INT64_MAX;
    if (size_bytes > most) {
        text_add(why, "%llu bytes is too large for a %s: at most ", (unsigned long long)size_bytes,
                 image->format == VHD_FORMAT_VHD ? "VHD" : "VHDX");
        text_add_size(why, most);
        return -ERROR_IMAGE_SIZE;
    }
    if (size_bytes != 0 && size_bytes % image->sector_bytes == 0)
        return 0;
    text_add(why, "the disk size must be a multiple of the %u-byte sector size, not %llu bytes",
             image->sector_bytes, (unsigned long long)size_bytes);
    return -ERROR_IMAGE_SIZE;
}

static int resize_raw(struct vhd_image *image, uint64_t size_bytes)
{
    int result = vhd_file_resize(image->file, size_bytes);
    return result < 0 ? result : vhd_file_flush(image->file);
}

static int resize_blocks(struct vhd_image *image, uint64_t size_bytes)
{
    bool is_smaller = size_bytes < image->map.size_bytes;
    int result = 0;
    if (!is_smaller)
        result = clear_last_block(image);
    if (!is_smaller && result == 0)
        result = vhd_image_flush(image);
    if (result == 0)
        result = image->format == VHD_FORMAT_VHD ? resize_vhd(image, size_bytes)
                                                 : resize_vhdx(image, size_bytes);
    return result < 0 || !is_smaller ? result : drop_blocks(image, size_bytes);
}

int vhd_resize(struct vhd_image *image, uint64_t size_bytes, struct text *why)
{
    bool is_smaller = size_bytes < image->map.size_bytes;
    int result = check_size(image, size_bytes, why);
    if (result == 0) // zeroes behind the end are what children read there already
        result = is_smaller ? vhd_image_begin_writes(image) : vhd_image_begin(image);
    if (result < 0 || size_bytes == image->map.size_bytes)
        return result;
    if (image->format == VHD_FORMAT_RAW)
        result = resize_raw(image, size_bytes);
    else if (image->layout == NULL)
        result = resize_fixed(image, size_bytes);
    else
        result = resize_blocks(image, size_bytes);
    return result < 0 ? result : vhd_image_reload(image, why);
}
