// SPDX-License-Identifier: Apache-2.0
#include "vhd/edit/check.h"

#include <stdarg.h>

#include "base/cleanup.h"
#include "base/error.h"
#include "base/memory.h"
#include "vhd/edit/space.h"
#include "vhd/image_private.h"

enum { COPY_BYTES = 1 << 20 };

struct work {
    struct vhd_image *image;
    struct vhd_check *check;
    bool is_repair;
    bool is_at_data; // the copies of headers have been checked
};

static void found(struct work *work, bool is_repaired, const char *format, ...)
    __attribute__((format(printf, 3, 4)));

static void found(struct work *work, bool is_repaired, const char *format, ...)
{
    TEXT(sentence, 256);
    va_list arguments;
    va_start(arguments, format);
    text_add_arguments(&sentence, format, arguments);
    va_end(arguments);
    work->check->problem_count++;
    work->check->data_problem_count += work->is_at_data;
    work->check->repaired_count += is_repaired;
    work->check->report(work->check, sentence.bytes);
}

// --- copies of headers -----------------------------------------------------------------------

// vhd_image_begin writes both anew.
static void check_footers(struct work *work)
{
    struct vhd_vhd *vhd = &work->image->vhd;
    if (vhd->is_footer_bad)
        found(work, work->is_repair, "the footer at the end is missing or differs from its copy");
    if (vhd->is_copy_bad)
        found(work, work->is_repair, "the footer's copy at the beginning is damaged");
}

static int check_regions(struct work *work)
{
    struct vhd_file *file = work->image->file;
    CLEANUP_FREE uint8_t *tables = memory_new(2 * VHDX_TABLE_BYTES);
    struct vhdx_regions regions;
    TEXT(why, 256);
    int result = vhd_file_read(file, VHDX_REGIONS_OFFSET, tables, 2 * VHDX_TABLE_BYTES);
    for (unsigned i = 0; i < 2 && result == 0; i++) {
        const uint8_t *other = tables + (1 - i) * VHDX_TABLE_BYTES;
        if (vhdx_region_table_decode(tables + i * VHDX_TABLE_BYTES, file->size_bytes, &regions,
                                     &why) == 0)
            continue;
        found(work, work->is_repair, "region table %u is damaged", i + 1);
        if (work->is_repair) // the other one is good, or the image would not be open
            result = vhd_file_write(file, VHDX_REGIONS_OFFSET + (uint64_t)i * VHDX_TABLE_BYTES,
                                    other, VHDX_TABLE_BYTES);
    }
    return result;
}

// vhd_image_begin writes both anew.
static int check_headers(struct work *work)
{
    struct vhdx_header_disk headers[2];
    int results[2];
    for (unsigned i = 0; i < 2; i++) {
        uint64_t offset = VHDX_HEADER_OFFSET + (uint64_t)i * VHDX_TABLE_BYTES;
        results[i] = vhd_file_read(work->image->file, offset, &headers[i], sizeof(headers[i]));
    }
    if (results[0] < 0 && results[1] < 0) // one unreadable copy is damage that a repair rewrites
        return results[0];
    for (unsigned i = 0; i < 2; i++) {
        if (results[i] < 0 || !vhdx_header_is_valid(&headers[i]))
            found(work, work->is_repair, "header %u is damaged", i + 1);
    }
    if (work->image->has_log)
        found(work, work->is_repair, "the image was not closed cleanly: its log must be replayed");
    return 0;
}

// --- blocks ----------------------------------------------------------------------------------

static int check_places(struct work *work)
{
    struct vhd_image *image = work->image;
    struct vhd_map *map = &image->map;
    enum vhd_block_state absent = map->absent;
    int result = 0;
    for (uint64_t i = vhd_map_next(map, 0); result == 0 && i < map->block_count;
         i = vhd_map_next(map, i + 1)) {
        if (vhd_map_state(map, i) != VHD_BLOCK_DAMAGED)
            continue;
        found(work, work->is_repair, "block %llu (disk offset %llu) is outside the file",
              (unsigned long long)i, (unsigned long long)i << map->block_shift);
        if (work->is_repair)
            result = vhd_image_drop(image, i, absent);
    }
    if (work->is_repair && image->damaged_count > 0) {
        // What the lost blocks held may still stand at the end: somebody may want to look for it.
        if (image->file->size_bytes > image->end)
            image->end = vhd_round_up(image->file->size_bytes, VHD_SECTOR_BYTES);
        image->damaged_count = 0;
    }
    return result;
}

// Without its bitmap nobody can tell which sectors of a mixed block are the parent's.
static void check_bitmaps(struct work *work)
{
    struct vhd_map *map = &work->image->map;
    const uint8_t *bits;
    for (uint64_t i = vhd_map_next(map, 0); i < map->block_count; i = vhd_map_next(map, i + 1))
        if (vhd_map_state(map, i) == VHD_BLOCK_MIXED && vhd_image_bitmap(work->image, i, &bits) < 0)
            found(work, false, "the sector bitmap of block %llu (disk offset %llu) is lost",
                  (unsigned long long)i, (unsigned long long)i << map->block_shift);
}

// Gives the block a place of its own, with what the guest reads there now.
static int move_away(struct vhd_image *image, uint64_t block)
{
    uint64_t offset = block << image->map.block_shift, to = 0;
    uint64_t length = vhd_image_block_end(image, block) - offset;
    CLEANUP_FREE uint8_t *buffer = memory_new(COPY_BYTES);
    int result = image->layout->add_block(image, &to);
    for (uint64_t done = 0; result == 0 && done < length; done += COPY_BYTES) {
        uint64_t part = length - done < COPY_BYTES ? length - done : COPY_BYTES;
        result = vhd_image_read(image, offset + done, buffer, part);
        if (result == 0)
            result = vhd_file_write(image->file, to + done, buffer, part);
    }
    if (result == 0)
        result = vhd_image_note(image, image->layout->entry(image, block, VHD_BLOCK_WHOLE, to));
    if (result == 0)
        vhd_map_set(&image->map, block, VHD_BLOCK_WHOLE, to);
    return result;
}

static int check_overlaps(struct work *work)
{
    struct vhd_space space;
    uint64_t end = 0, overlaps = 0;
    int result = vhd_space_collect(work->image, &space);
    for (size_t i = 0; result == 0 && i < space.count; i++) {
        const struct vhd_used *used = &space.used[i];
        bool is_over = used->offset < end;
        if (used->offset + used->length > end)
            end = used->offset + used->length;
        if (!is_over)
            continue;
        overlaps += used->length;
        if (overlaps > VHD_CHECK_OVERLAP_BYTES_MAX) {
            found(work, false, "too many blocks overlap: the block table is unusable");
            result = -ERROR_IMAGE_HEADER;
        } else if (used->block == VHD_SPACE_FORMAT) {
            found(work, false, "tables overlap at file offset %llu",
                  (unsigned long long)used->offset);
        } else {
            found(work, work->is_repair, "block %llu (disk offset %llu) overlaps other data",
                  (unsigned long long)used->block,
                  (unsigned long long)used->block << work->image->map.block_shift);
            if (work->is_repair)
                result = move_away(work->image, used->block);
        }
    }
    vhd_space_deinit(&space);
    return result;
}

int vhd_check_image(struct vhd_image *image, bool is_repair, struct vhd_check *check)
{
    struct work work = {.image = image, .check = check, .is_repair = is_repair};
    check->data_problem_count = 0;
    check->problem_count = check->repaired_count = check->lost_bytes = 0;
    if (image->layout == NULL)
        return 0;
    uint64_t footer_bytes = image->format == VHD_FORMAT_VHD ? sizeof(struct vhd_footer_disk) : 0;
    if (image->file_bytes > image->end + footer_bytes && image->damaged_count == 0)
        check->lost_bytes = image->file_bytes - image->end - footer_bytes;
    int result = 0;
    if (image->format == VHD_FORMAT_VHD) {
        check_footers(&work);
    } else {
        result = check_headers(&work);
        if (result == 0)
            result = check_regions(&work);
    }
    work.is_at_data = true;
    if (result == 0)
        result = check_places(&work);
    if (result == 0 && is_repair)
        result = vhd_image_begin(image);
    check_bitmaps(&work);
    if (result == 0)
        result = check_overlaps(&work);
    return result < 0 || !is_repair ? result : vhd_image_flush(image);
}
