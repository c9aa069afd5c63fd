// SPDX-License-Identifier: Apache-2.0
// Reading through a chain of images: the map says for each, without I/O, whether it has a range;
// only blocks that are mixed need their sector bitmap.
#include <string.h>

#include "base/check.h"
#include "base/error.h"
#include "base/memory.h"
#include "vhd/image_private.h"

int vhd_image_bitmap(struct vhd_image *image, uint64_t block, const uint8_t **bits)
{
    size_t bytes = vhd_image_block_bytes(image) / image->sector_bytes / 8 + 1;
    if (image->bitmap == NULL)
        image->bitmap = memory_new(bytes);
    if (image->bitmap_block != block) {
        image->bitmap_block = UINT64_MAX;
        int result = image->layout->read_bitmap(image, block, image->bitmap);
        if (result < 0)
            return result;
        image->bitmap_block = block;
    }
    *bits = image->bitmap;
    return 0;
}

static bool has_sector(const uint8_t *bits, uint64_t sector)
{
    return bits[sector / 8] >> (sector % 8) & 1;
}

// The sectors from `offset` on that are together here or together in the parent.
static int split_mixed(struct vhd_image *image, uint64_t offset, struct vhd_extent *extent)
{
    const uint8_t *bits;
    uint64_t block = offset >> image->map.block_shift;
    uint64_t within = offset - (block << image->map.block_shift);
    int result = vhd_image_bitmap(image, block, &bits);
    if (result < 0)
        return result;
    uint64_t sector = within / image->sector_bytes;
    bool is_here = has_sector(bits, sector);
    do
        sector++;
    while (sector * image->sector_bytes < within + extent->length &&
           has_sector(bits, sector) == is_here);
    if (sector * image->sector_bytes < within + extent->length)
        extent->length = sector * image->sector_bytes - within;
    enum vhd_source other = image->kind == VHD_DIFFERENCING ? VHD_SOURCE_PARENT : VHD_SOURCE_ZEROES;
    extent->source = is_here ? VHD_SOURCE_FILE : other;
    extent->file_offset = vhd_map_data_offset(&image->map, block) + within;
    return 0;
}

int vhd_image_own(struct vhd_image *image, uint64_t offset, uint64_t length,
                  struct vhd_extent *extent)
{
    *extent = vhd_map_lookup(&image->map, offset, length);
    if (extent->source == VHD_SOURCE_DAMAGED)
        return -ERROR_IMAGE_BLOCK;
    return extent->source == VHD_SOURCE_MIXED ? split_mixed(image, offset, extent) : 0;
}

int vhd_image_find(struct vhd_image *image, uint64_t offset, uint64_t length,
                   struct vhd_image **holder, struct vhd_extent *extent)
{
    for (*holder = image; *holder != NULL; *holder = (*holder)->parent) {
        uint64_t size_bytes = (*holder)->map.size_bytes;
        if (offset >= size_bytes) { // the child is larger
            *extent = (struct vhd_extent){.source = VHD_SOURCE_ZEROES, .length = length};
            return 0;
        }
        if (length > size_bytes - offset)
            length = size_bytes - offset;
        int result = vhd_image_own(*holder, offset, length, extent);
        if (result < 0 || extent->source != VHD_SOURCE_PARENT)
            return result;
        length = extent->length;
    }
    return -ERROR_IMAGE_PARENT;
}

// An image's blocks never become mixed while it is open, so that the answer holds.
bool vhd_image_needs_bitmap(const struct vhd_image *image, uint64_t offset, uint64_t length)
{
    bool reaches = true; // some of the range is this image's, or its parents', to tell
    for (; reaches && image != NULL; image = image->parent) {
        uint64_t size_bytes = image->map.size_bytes, end = offset + length;
        reaches = false;
        for (uint64_t at = offset; at < end && at < size_bytes;) {
            uint64_t left = (end < size_bytes ? end : size_bytes) - at;
            struct vhd_extent extent = vhd_map_lookup(&image->map, at, left);
            if (extent.source == VHD_SOURCE_MIXED)
                return true;
            reaches |= extent.source == VHD_SOURCE_PARENT;
            at += extent.length;
        }
    }
    return false;
}

bool vhd_image_is_hole(struct vhd_image *image, uint64_t offset, uint64_t length)
{
    struct vhd_image *holder;
    struct vhd_extent extent;
    for (; length > 0; offset += extent.length, length -= extent.length)
        if (vhd_image_find(image, offset, length, &holder, &extent) < 0 ||
            extent.source != VHD_SOURCE_ZEROES)
            return false;
    return true;
}

int vhd_image_read(struct vhd_image *image, uint64_t offset, void *buffer, size_t length)
{
    CHECK(offset <= image->map.size_bytes && length <= image->map.size_bytes - offset);
    while (length > 0) {
        struct vhd_image *holder;
        struct vhd_extent extent;
        int result = vhd_image_find(image, offset, length, &holder, &extent);
        if (result == 0 && extent.source == VHD_SOURCE_FILE)
            result = vhd_file_read(holder->file, extent.file_offset, buffer, extent.length);
        else if (result == 0)
            memset(buffer, 0, extent.length);
        if (result < 0)
            return result;
        buffer = (uint8_t *)buffer + extent.length;
        offset += extent.length;
        length -= extent.length;
    }
    return 0;
}
