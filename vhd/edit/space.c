// SPDX-License-Identifier: Apache-2.0
#include "vhd/edit/space.h"

#include <stdlib.h>
#include <string.h>

#include "base/memory.h"
#include "vhd/image_private.h"

// What the file does not have nobody can use: a log without entries may be placed anywhere.
static void add(struct vhd_space *space, uint64_t offset, uint64_t length, uint64_t block)
{
    if (offset > space->file_bytes || length > space->file_bytes - offset)
        return;
    if ((space->count & (space->count - 1)) == 0) // it is full at each power of two
        space->used = memory_resize(space->used, space->count == 0 ? 1 : 2 * space->count,
                                    sizeof(*space->used));
    space->used[space->count++] = (struct vhd_used){offset, length, block};
}

static void add_vhd(struct vhd_image *image, struct vhd_space *space)
{
    const struct vhd_header_disk *header = &image->vhd.header;
    add(space, 0, sizeof(struct vhd_footer_disk), VHD_SPACE_FORMAT);
    add(space, image->vhd.header_offset, sizeof(*header), VHD_SPACE_FORMAT);
    add(space, be64_get(header->table_offset),
        vhd_round_up((uint64_t)be32_get(header->table_count) * 4, VHD_SECTOR_BYTES),
        VHD_SPACE_FORMAT);
    const struct vhd_batmap *batmap = &image->vhd.batmap;
    if (batmap->map_bytes != 0) {
        add(space, batmap->header_offset, VHD_SECTOR_BYTES, VHD_SPACE_FORMAT);
        add(space, batmap->map_offset, batmap->map_bytes, VHD_SPACE_FORMAT);
    }
    for (unsigned i = 0; i < VHD_LOCATOR_COUNT; i++) {
        uint64_t offset = be64_get(header->locators[i].data_offset);
        uint32_t length = be32_get(header->locators[i].data_length);
        if (length != 0)
            add(space, offset, vhd_round_up(length, VHD_SECTOR_BYTES), VHD_SPACE_FORMAT);
    }
}

// A locator also keeps what was set aside for it, as far as nothing else is there. The space is
// sorted.
static void extend_locators(const struct vhd_image *image, struct vhd_space *space)
{
    for (size_t i = 0; i < space->count; i++) {
        struct vhd_used *used = &space->used[i];
        uint64_t next = i + 1 < space->count ? used[1].offset : image->end;
        for (unsigned j = 0; used->block == VHD_SPACE_FORMAT && j < VHD_LOCATOR_COUNT; j++) {
            const struct vhd_locator_disk *locator = &image->vhd.header.locators[j];
            uint64_t end = used->offset + vhd_locator_room(locator);
            if (end > next)
                end = next;
            if (be64_get(locator->data_offset) == used->offset && end > used->offset + used->length)
                used->length = end - used->offset;
        }
    }
}

static int add_vhdx_bitmaps(struct vhd_image *image, struct vhd_space *space)
{
    uint64_t ratio = image->vhdx.chunk_ratio;
    for (uint64_t block = 0; block < image->map.block_count; block += ratio) {
        uint64_t index = vhdx_bitmap_index(block, ratio);
        le64_t entry;
        int result = vhd_file_read(image->file, image->vhdx.regions.table_offset + index * 8,
                                   &entry, sizeof(entry));
        if (result < 0)
            return result;
        if (VHDX_BLOCK_STATE(le64_get(entry)) == VHDX_BLOCK_WHOLE)
            add(space, VHDX_BLOCK_OFFSET(le64_get(entry)), VHDX_ALIGNMENT, VHD_SPACE_FORMAT);
    }
    return 0;
}

static int add_vhdx(struct vhd_image *image, struct vhd_space *space)
{
    const struct vhdx_regions *regions = &image->vhdx.regions;
    const struct vhdx_header_disk *header = &image->vhdx.header;
    add(space, 0, VHDX_ALIGNMENT, VHD_SPACE_FORMAT);
    if (le32_get(header->log_length) != 0)
        add(space, le64_get(header->log_offset), le32_get(header->log_length), VHD_SPACE_FORMAT);
    add(space, regions->table_offset, regions->table_bytes, VHD_SPACE_FORMAT);
    add(space, regions->metadata_offset, regions->metadata_bytes, VHD_SPACE_FORMAT);
    for (unsigned i = 0; i < regions->other_count; i++)
        add(space, regions->others[i].offset, regions->others[i].bytes, VHD_SPACE_FORMAT);
    return image->kind == VHD_DIFFERENCING ? add_vhdx_bitmaps(image, space) : 0;
}

static int by_offset(const void *a, const void *b)
{
    const struct vhd_used *left = a, *right = b;
    if (left->offset != right->offset)
        return left->offset < right->offset ? -1 : 1;
    return left->block < right->block ? 1 : left->block > right->block ? -1 : 0; // the format first
}

int vhd_space_collect(struct vhd_image *image, struct vhd_space *space)
{
    const struct vhd_map *map = &image->map;
    uint64_t block_bytes = vhd_image_block_bytes(image);
    uint64_t before = image->format == VHD_FORMAT_VHD ? vhd_bitmap_bytes((uint32_t)block_bytes) : 0;
    int result = 0;
    *space = (struct vhd_space){.file_bytes = image->file->size_bytes};
    if (image->format == VHD_FORMAT_VHD)
        add_vhd(image, space);
    else
        result = add_vhdx(image, space);
    for (uint64_t i = vhd_map_next(map, 0); i < map->block_count; i = vhd_map_next(map, i + 1)) {
        uint64_t data_offset = vhd_map_data_offset(map, i);
        if (data_offset != 0)
            add(space, data_offset - before, block_bytes + before, i);
    }
    qsort(space->used, space->count, sizeof(*space->used), by_offset);
    if (image->format == VHD_FORMAT_VHD)
        extend_locators(image, space);
    if (result < 0)
        vhd_space_deinit(space);
    return result;
}

void vhd_space_deinit(struct vhd_space *space)
{
    free(space->used);
    *space = (struct vhd_space){0};
}

uint64_t vhd_space_end(const struct vhd_space *space)
{
    uint64_t end = 0;
    for (size_t i = 0; i < space->count; i++)
        if (space->used[i].offset + space->used[i].length > end)
            end = space->used[i].offset + space->used[i].length;
    return end;
}
