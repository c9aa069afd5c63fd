// SPDX-License-Identifier: Apache-2.0
// How a VHDX grows by a block. Nothing is written to its log: an entry of the block table is eight
// bytes inside one sector, so it cannot tear, and no two entries depend on one another; the order
// data, flush, entry, flush is enough (vhd.h), with half the writes.
#include <string.h>

#include "base/error.h"
#include "vhd/image_private.h"
#include "vhd/vhdx_header.h"

static int trim(struct vhd_image *image)
{
    image->end = vhd_round_up(image->end, VHDX_ALIGNMENT);
    return vhd_file_resize(image->file, image->end);
}

static int begin(struct vhd_image *image, bool is_content)
{
    struct vhd_vhdx *vhdx = &image->vhdx;
    if (is_content) {
        vhdx->header.data_write =
            vhdx_guid_is_zero(&vhdx->next_write) ? vhdx_guid_new() : vhdx->next_write;
        return vhdx_header_write(image);
    }
    vhdx->header.file_write = vhdx_guid_new();
    int result = vhdx_header_write(image);
    // What a power cut left behind the last block must not show up in a new one.
    return result < 0 ? result : trim(image);
}

static int add_block(struct vhd_image *image, uint64_t *data_offset)
{
    uint64_t end = image->end + vhd_image_block_bytes(image);
    int result = vhd_file_resize(image->file, end);
    *data_offset = image->end;
    if (result == 0)
        image->end = end;
    return result;
}

static struct vhd_entry entry(const struct vhd_image *image, uint64_t block,
                              enum vhd_block_state state, uint64_t data_offset)
{
    static const enum vhdx_block_state states[] = {
        [VHD_BLOCK_ZEROES] = VHDX_BLOCK_ZERO,
        [VHD_BLOCK_PARENT] = VHDX_BLOCK_ABSENT,
        [VHD_BLOCK_WHOLE] = VHDX_BLOCK_WHOLE,
        [VHD_BLOCK_MIXED] = VHDX_BLOCK_PARTIAL,
    };
    le64_t value = le64_make(data_offset | states[state]);
    uint64_t index = vhdx_payload_index(block, image->vhdx.chunk_ratio);
    struct vhd_entry made = {
        .offset = image->vhdx.regions.table_offset + index * sizeof(value),
        .length = sizeof(value),
    };
    memcpy(made.bytes, &value, sizeof(value));
    return made;
}

static int read_bitmap(struct vhd_image *image, uint64_t block, uint8_t *bits)
{
    uint64_t ratio = image->vhdx.chunk_ratio, index = vhdx_bitmap_index(block, ratio);
    uint64_t bytes = vhd_image_block_bytes(image) / image->sector_bytes / 8;
    le64_t disk;
    int result = vhd_file_read(image->file, image->vhdx.regions.table_offset + index * sizeof(disk),
                               &disk, sizeof(disk));
    if (result < 0)
        return result;
    uint64_t value = le64_get(disk);
    if (VHDX_BLOCK_STATE(value) != VHDX_BLOCK_WHOLE || VHDX_BLOCK_OFFSET(value) == 0)
        return -ERROR_IMAGE_BLOCK;
    return vhd_file_read(image->file, VHDX_BLOCK_OFFSET(value) + block % ratio * bytes, bits,
                         bytes);
}

static int fill_bitmap(struct vhd_image *image, uint64_t block)
{
    return vhd_image_note(
        image, entry(image, block, VHD_BLOCK_WHOLE, vhd_map_data_offset(&image->map, block)));
}

const struct vhd_layout vhd_layout_vhdx = {
    .begin = begin,
    .add_block = add_block,
    .entry = entry,
    .read_bitmap = read_bitmap,
    .fill_bitmap = fill_bitmap,
    .trim = trim,
};
