// SPDX-License-Identifier: Apache-2.0
// How a VHD grows by a block. The footer has to stay the file's last sector:
//
//   before   ... last block │ footer │
//   1.       ... last block │ footer │              (hole)              │ footer │
//   2.       ... last block │..│ bitmap: all ones │ the new block's data │ footer │
//
// A power cut between the two leaves the old end, the new one, or a last sector of zeroes: then the
// copy at the file's beginning counts. Data begins at a multiple of 4096, for direct I/O.
#include <string.h>

#include "base/cleanup.h"
#include "base/error.h"
#include "base/memory.h"
#include "base/sabotage.h"
#include "vhd/image_private.h"

enum { DATA_ALIGNMENT = 4096 };

// The copy at the beginning is what readers of images with blocks go by.
int vhd_footers_write(struct vhd_image *image)
{
    struct vhd_footer_disk *footer = &image->vhd.footer;
    vhd_footer_seal(footer);
    int result = vhd_file_write(image->file, 0, footer, sizeof(*footer));
    if (result == 0)
        result = vhd_file_flush(image->file);
    if (result == 0)
        result = vhd_file_write(image->file, image->end, footer, sizeof(*footer));
    return result < 0 ? result : vhd_file_flush(image->file);
}

static int trim(struct vhd_image *image)
{
    const struct vhd_footer_disk *footer = &image->vhd.footer;
    uint64_t end = image->end + sizeof(*footer);
    int result = 0;
    if (image->vhd.is_footer_bad || image->file->size_bytes != end)
        result = vhd_file_write(image->file, image->end, footer, sizeof(*footer));
    return result < 0 ? result : vhd_file_resize(image->file, end);
}

// Children know their parent by its file's time.
static int begin(struct vhd_image *image, bool is_content)
{
    const struct vhd_vhd *vhd = &image->vhd;
    int result = 0;
    if (is_content)
        return 0;
    if (vhd->is_copy_bad)
        result = vhd_file_write(image->file, 0, &vhd->footer, sizeof(vhd->footer));
    // What a power cut left behind the last block must not show up in a new one.
    return result < 0 ? result : trim(image);
}

static int write_ones(struct vhd_image *image, uint64_t data_offset)
{
    uint32_t bytes = vhd_bitmap_bytes((uint32_t)vhd_image_block_bytes(image));
    CLEANUP_FREE uint8_t *ones = memory_new(bytes);
    memset(ones, 0xff, bytes);
    return vhd_file_write(image->file, data_offset - bytes, ones, bytes);
}

static int add_block(struct vhd_image *image, uint64_t *data_offset)
{
    uint64_t block_bytes = vhd_image_block_bytes(image);
    uint32_t bitmap_bytes = vhd_bitmap_bytes((uint32_t)block_bytes);
    *data_offset = vhd_round_up(image->end + bitmap_bytes, DATA_ALIGNMENT);
    uint64_t end = *data_offset + block_bytes;
    if ((*data_offset - bitmap_bytes) / VHD_SECTOR_BYTES >= VHD_TABLE_UNUSED)
        return -EFBIG;
    int result = vhd_file_write(image->file, end, &image->vhd.footer, sizeof(image->vhd.footer));
    if (result == 0)
        result = write_ones(image, *data_offset);
    if (result == 0)
        image->end = end;
    return result;
}

static struct vhd_entry entry(const struct vhd_image *image, uint64_t block,
                              enum vhd_block_state state, uint64_t data_offset)
{
    uint64_t bitmap_bytes = vhd_bitmap_bytes((uint32_t)vhd_image_block_bytes(image));
    bool is_there = state != VHD_BLOCK_ZEROES && state != VHD_BLOCK_PARENT;
    be32_t sector = be32_make(is_there ? (uint32_t)((data_offset - bitmap_bytes) / VHD_SECTOR_BYTES)
                                       : VHD_TABLE_UNUSED);
    struct vhd_entry made = {
        .offset = be64_get(image->vhd.header.table_offset) + block * sizeof(sector),
        .length = sizeof(sector),
    };
    memcpy(made.bytes, &sector, sizeof(sector));
    return made;
}

static uint8_t mirror(uint8_t byte)
{
    uint8_t mirrored = 0;
    for (unsigned i = 0; i < 8; i++)
        mirrored |= (uint8_t)((byte >> i & 1) << (7 - i));
    return mirrored;
}

static int read_bitmap(struct vhd_image *image, uint64_t block, uint8_t *bits)
{
    uint32_t block_bytes = (uint32_t)vhd_image_block_bytes(image);
    uint32_t bytes = (block_bytes / VHD_SECTOR_BYTES + 7) / 8;
    uint64_t offset = vhd_map_data_offset(&image->map, block) - vhd_bitmap_bytes(block_bytes);
    int result = vhd_file_read(image->file, offset, bits, bytes);
    // blktap 0.1 put the lowest bit first.
    if (vhd_footer_is_xen(&image->vhd.footer) && be32_get(image->vhd.footer.creator_version) == 1)
        return result;
    for (uint32_t i = 0; result == 0 && i < bytes; i++)
        bits[i] = mirror(bits[i]);
    return result;
}

// Of a mixed block the parent's sectors have just been copied here: the bitmap must not say so
// before they are durable.
static int fill_bitmap(struct vhd_image *image, uint64_t block)
{
    bool is_mixed = vhd_map_state(&image->map, block) == VHD_BLOCK_MIXED;
    int result = 0;
    if (is_mixed && !SABOTAGE(image_bitmap_before_data))
        result = vhd_file_flush(image->file);
    return result < 0 ? result : write_ones(image, vhd_map_data_offset(&image->map, block));
}

const struct vhd_layout vhd_layout_vhd = {
    .begin = begin,
    .add_block = add_block,
    .entry = entry,
    .read_bitmap = read_bitmap,
    .fill_bitmap = fill_bitmap,
    .trim = trim,
};
