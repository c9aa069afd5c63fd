// SPDX-License-Identifier: Apache-2.0
#include "vhd/edit/rebase.h"

#include <errno.h>
#include <string.h>
#include <sys/param.h>

#include "base/cleanup.h"
#include "base/error.h"
#include "base/memory.h"
#include "vhd/edit/found_data.h"
#include "vhd/image_private.h"

enum { PART_BYTES = 1 << 20 };

// What the child reads through one of its two parents, at the offset that is being compared.
struct side {
    struct vhd_image *image;
    struct vhd_found_data found;
    struct vhd_file *file; // NULL: zeroes
    uint64_t file_offset;
    uint8_t *buffer;
};

static bool is_same_file(const struct vhd_file *a, const struct vhd_file *b)
{
    return memcmp(a->identity, b->identity, sizeof(a->identity)) == 0;
}

// Shortens `*length` to what lies in one place.
static int locate(struct side *side, uint64_t offset, uint64_t *length)
{
    struct vhd_image *holder;
    struct vhd_extent extent;
    int result = vhd_image_find(side->image, offset, *length, &holder, &extent);
    if (result < 0)
        return result;
    side->file = extent.source == VHD_SOURCE_FILE ? holder->file : NULL;
    side->file_offset = extent.file_offset;
    *length = extent.length;
    return 0;
}

// What lies behind the end of a damaged file is left for the read to report.
static int skip_hole(struct side *side, uint64_t *length)
{
    if (side->file == NULL)
        return 0;
    int result = vhd_found_data_seek(&side->found, side->file, side->file_offset);
    if (result < 0 || side->found.begin <= side->file_offset)
        return result;
    side->file = NULL;
    *length = MIN(*length, side->found.begin - side->file_offset);
    return 0;
}

static int read_side(struct side *side, uint64_t length)
{
    if (side->file != NULL)
        return vhd_file_read(side->file, side->file_offset, side->buffer, length);
    memset(side->buffer, 0, length);
    return 0;
}

// Compares the first part of a range, and shortens `*length` to it. Holes, and what both sides get
// from a common ancestor, are not read. 1: it is the same; 0: it is not.
static int is_same_part(struct side *old, struct side *new, uint64_t offset, uint64_t *length)
{
    int result = locate(old, offset, length);
    if (result == 0)
        result = locate(new, offset, length);
    if (result == 0 && old->file != NULL && new->file != NULL &&
        is_same_file(old->file, new->file) && old->file_offset == new->file_offset)
        return 1;
    if (result == 0)
        result = skip_hole(old, length);
    if (result == 0)
        result = skip_hole(new, length);
    if (result == 0 && old->file == NULL && new->file == NULL)
        return 1;
    *length = MIN(*length, PART_BYTES);
    if (result == 0)
        result = read_side(old, *length);
    if (result == 0)
        result = read_side(new, *length);
    return result < 0 ? result : memcmp(old->buffer, new->buffer, *length) == 0;
}

// 1: both read the same in the whole block of the child; 0: they do not.
static int is_same(struct side *old, struct side *new, uint64_t block)
{
    uint64_t offset = block << old->image->map.block_shift;
    uint64_t end = vhd_image_block_end(old->image, block);
    int result = 1;
    for (uint64_t length; result == 1 && offset < end; offset += length) {
        length = end - offset;
        result = is_same_part(old, new, offset, &length);
    }
    return result;
}

int vhd_rebase(struct vhd_image *image, struct vhd_image *parent, const struct vhd_link *link,
               struct vhd_progress *progress)
{
    CLEANUP_FREE uint8_t *buffers = memory_new(2 * PART_BYTES);
    struct side old = {.image = image, .buffer = buffers};
    struct side new = {.image = parent, .buffer = buffers + PART_BYTES};
    const struct vhd_map *map = &image->map;
    for (const struct vhd_image *at = parent; at != NULL; at = at->parent)
        if (is_same_file(at->file, image->file))
            return -ERROR_IMAGE_CHAIN;
    for (uint64_t i = 0; i < map->block_count; i++) {
        enum vhd_block_state state = vhd_map_state(map, i);
        bool depends = state == VHD_BLOCK_PARENT || state == VHD_BLOCK_MIXED;
        int result = depends && state == VHD_BLOCK_PARENT ? is_same(&old, &new, i) : 0;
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
