// SPDX-License-Identifier: Apache-2.0
#include "vhd/edit/rebase.h"

#include <errno.h>
#include <string.h>

#include "base/cleanup.h"
#include "base/error.h"
#include "base/memory.h"
#include "vhd/image_private.h"

enum { PART_BYTES = 1 << 20 };

// Behind the end of a disk its children read zeroes.
static int read_padded(struct vhd_image *image, uint64_t offset, uint8_t *buffer, uint64_t length)
{
    uint64_t size_bytes = image->map.size_bytes;
    uint64_t there = offset >= size_bytes ? 0 : size_bytes - offset;
    if (there > length)
        there = length;
    memset(buffer + there, 0, length - there);
    return there == 0 ? 0 : vhd_image_read(image, offset, buffer, there);
}

// 1: both read the same in the whole block; 0: they do not.
static int is_same(struct vhd_image *image, struct vhd_image *parent, uint64_t block,
                   uint8_t *buffers)
{
    uint64_t offset = block << image->map.block_shift, end = vhd_image_block_end(image, block);
    for (uint64_t part; offset < end; offset += part) {
        part = end - offset < PART_BYTES ? end - offset : PART_BYTES;
        int result = vhd_image_read(image, offset, buffers, part);
        if (result == 0)
            result = read_padded(parent, offset, buffers + PART_BYTES, part);
        if (result < 0)
            return result;
        if (memcmp(buffers, buffers + PART_BYTES, part) != 0)
            return 0;
    }
    return 1;
}

int vhd_rebase(struct vhd_image *image, struct vhd_image *parent, const struct vhd_link *link,
               struct vhd_progress *progress)
{
    CLEANUP_FREE uint8_t *buffers = memory_new(2 * PART_BYTES);
    const struct vhd_map *map = &image->map;
    for (const struct vhd_image *at = parent; at != NULL; at = at->parent)
        if (memcmp(at->file->identity, image->file->identity, sizeof(at->file->identity)) == 0)
            return -ERROR_IMAGE_CHAIN;
    for (uint64_t i = 0; i < map->block_count; i++) {
        enum vhd_block_state state = vhd_map_state(map, i);
        bool depends = state == VHD_BLOCK_PARENT || state == VHD_BLOCK_MIXED;
        int result = depends && state == VHD_BLOCK_PARENT ? is_same(image, parent, i, buffers) : 0;
        if (result == 0 && depends)
            result = vhd_image_reserve(image, i);
        if (result < 0)
            return result;
        if (progress != NULL && !progress->report(progress, i << map->block_shift, map->size_bytes))
            return -ECANCELED;
    }
    int result = vhd_image_flush(image);
    return result < 0 ? result : vhd_link_set(image, link);
}
