// SPDX-License-Identifier: Apache-2.0
// The order that makes it safe (rule 38): room that a block gives up is used again, or cut off,
// only when the table that no longer names it is durable.
//
//   zero blocks leave the table ─► flush ─► the last blocks are copied into gaps ─► flush ─► cut
//   off
//                                           what they leave behind is not used again
#include "vhd/edit/compact.h"

#include <errno.h>
#include <string.h>

#include "base/cleanup.h"
#include "base/memory.h"
#include "base/sabotage.h"
#include "vhd/edit/space.h"
#include "vhd/image_private.h"

enum { PART_BYTES = 1 << 20, DATA_ALIGNMENT = 4096 };

struct compaction {
    struct vhd_image *image;
    struct vhd_progress *progress;
    uint8_t *buffer;
};

static bool goes_on(struct compaction *compaction, uint64_t done, uint64_t total)
{
    return compaction->progress == NULL ||
           compaction->progress->report(compaction->progress, done, total);
}

// --- zeroes ----------------------------------------------------------------------------------

// 1: the disk has only zeroes there; 0: it has not.
static int holds_zeroes(struct compaction *compaction, uint64_t offset, uint64_t end)
{
    while (offset < end) {
        uint64_t begin, stop, part = end - offset < PART_BYTES ? end - offset : PART_BYTES;
        struct vhd_extent extent;
        struct vhd_image *image = compaction->image;
        int result = vhd_image_own(image, offset, part, &extent);
        if (result < 0 || extent.source != VHD_SOURCE_FILE)
            return result;
        result = vhd_file_find_data(image->file, extent.file_offset, &begin, &stop);
        if (result == 0 && begin < extent.file_offset + extent.length) {
            result =
                vhd_file_read(image->file, extent.file_offset, compaction->buffer, extent.length);
            if (result == 0 && !memory_is_zero(compaction->buffer, extent.length))
                return 0;
        }
        if (result < 0)
            return result;
        offset += extent.length;
    }
    return 1;
}

// What is read when the block is in no file: VHD_BLOCK_ZEROES or _PARENT if that is zeroes, too.
static bool can_be_absent(struct vhd_image *image, uint64_t block, enum vhd_block_state *state)
{
    uint64_t offset = block << image->map.block_shift;
    *state = image->map.absent;
    if (*state == VHD_BLOCK_ZEROES)
        return true;
    if (image->format == VHD_FORMAT_VHDX) {
        *state = VHD_BLOCK_ZEROES; // its table can say so over a parent
        return true;
    }
    return image->parent != NULL && offset < image->parent->map.size_bytes &&
           vhd_image_is_hole(image->parent, offset,
                             vhd_image_block_end(image->parent, block) - offset);
}

static int drop_zeroes(struct compaction *compaction)
{
    struct vhd_image *image = compaction->image;
    const struct vhd_map *map = &image->map;
    for (uint64_t i = vhd_map_next(map, 0); i < map->block_count; i = vhd_map_next(map, i + 1)) {
        uint64_t offset = i << map->block_shift;
        enum vhd_block_state state;
        if (!goes_on(compaction, offset, map->size_bytes))
            return -ECANCELED;
        if (vhd_map_data_offset(map, i) == 0 || !can_be_absent(image, i, &state))
            continue;
        int result = holds_zeroes(compaction, offset, vhd_image_block_end(image, i));
        if (result == 1)
            result = vhd_image_drop(image, i, state);
        if (result < 0)
            return result;
    }
    return SABOTAGE(image_room_used_early) ? 0 : vhd_image_flush(image);
}

// --- gaps ------------------------------------------------------------------------------------

// What a block takes of the file, and where its data begins in that.
struct shape {
    uint64_t bytes, data;
    uint64_t alignment; // of the data
};

static struct shape shape_of(const struct vhd_image *image)
{
    uint64_t block_bytes = vhd_image_block_bytes(image);
    if (image->format == VHD_FORMAT_VHDX)
        return (struct shape){block_bytes, 0, VHDX_ALIGNMENT};
    uint32_t bitmap_bytes = vhd_bitmap_bytes((uint32_t)block_bytes);
    return (struct shape){block_bytes + bitmap_bytes, bitmap_bytes, DATA_ALIGNMENT};
}

// The first place for a block in [begin, end); UINT64_MAX: it does not fit. Where another program
// has left gaps of odd offsets, 512 is aligned enough.
static uint64_t fit(const struct shape *shape, uint64_t begin, uint64_t end)
{
    begin = vhd_round_up(begin, VHD_SECTOR_BYTES);
    uint64_t offset = vhd_round_up(begin + shape->data, shape->alignment) - shape->data;
    if (offset + shape->bytes > end && shape->data != 0)
        offset = begin;
    return offset + shape->bytes <= end ? offset : UINT64_MAX;
}

static int copy_range(struct compaction *compaction, uint64_t from, uint64_t to, uint64_t length)
{
    struct vhd_file *file = compaction->image->file;
    int result = length == 0 ? 0 : vhd_file_share(file, from, file, to, length);
    if (result != -EOPNOTSUPP)
        return result;
    result = 0;
    for (uint64_t done = 0, part; result == 0 && done < length; done += part) {
        part = length - done < PART_BYTES ? length - done : PART_BYTES;
        result = vhd_file_read(file, from + done, compaction->buffer, part);
        if (result == 0 && memory_is_zero(compaction->buffer, part))
            result = vhd_file_zero(file, to + done, part);
        else if (result == 0)
            result = vhd_file_write(file, to + done, compaction->buffer, part);
    }
    return result;
}

static int move(struct compaction *compaction, const struct vhd_used *used, uint64_t to,
                const struct shape *shape)
{
    struct vhd_image *image = compaction->image;
    enum vhd_block_state state = vhd_map_state(&image->map, used->block);
    // Bitmap and data apart: the data alone is aligned, so that its extents can be moved.
    int result = copy_range(compaction, used->offset, to, shape->data);
    if (result == 0)
        result = copy_range(compaction, used->offset + shape->data, to + shape->data,
                            used->length - shape->data);
    if (result == 0)
        result = vhd_image_note(image,
                                image->layout->entry(image, used->block, state, to + shape->data));
    if (result == 0)
        vhd_map_set(&image->map, used->block, state, to + shape->data);
    return result;
}

// Two fingers: `low` goes up through what is used and finds gaps, `high` comes down from the end
// and finds blocks for them.
static int fill_gaps(struct compaction *compaction, struct vhd_space *space)
{
    struct shape shape = shape_of(compaction->image);
    size_t low = 0, high = space->count;
    uint64_t begin = 0, total = vhd_space_end(space);
    int result = 0;
    while (result == 0 && high > 0) {
        const struct vhd_used *last = &space->used[high - 1];
        if (last->block == VHD_SPACE_FORMAT) { // stays, and what lies before it may still move
            high--;
            continue;
        }
        if (begin + shape.bytes > last->offset)
            break;
        uint64_t to = low < high ? fit(&shape, begin, space->used[low].offset) : UINT64_MAX;
        if (to != UINT64_MAX) {
            result = move(compaction, last, to, &shape);
            begin = to + shape.bytes;
            high--;
        } else if (low < high) {
            uint64_t end = space->used[low].offset + space->used[low].length;
            begin = end > begin ? end : begin;
            low++;
        } else {
            break;
        }
        if (result == 0 && !goes_on(compaction, total - last->offset, total))
            result = -ECANCELED;
    }
    return result;
}

// --- all of it -------------------------------------------------------------------------------

int vhd_image_cut_off(struct vhd_image *image)
{
    struct vhd_space space;
    int result = SABOTAGE(image_room_used_early) ? 0 : vhd_image_flush(image);
    if (result == 0)
        result = vhd_space_collect(image, &space);
    if (result < 0)
        return result;
    image->end = vhd_space_end(&space);
    vhd_space_deinit(&space);
    result = image->layout->trim(image);
    return result < 0 ? result : vhd_image_flush(image);
}

int vhd_compact(struct vhd_image *image, struct vhd_progress *progress)
{
    CLEANUP_FREE uint8_t *buffer = memory_new(PART_BYTES);
    struct compaction compaction = {image, progress, buffer};
    struct vhd_space space = {0};
    if (image->layout == NULL || image->kind == VHD_FIXED)
        return -EOPNOTSUPP;
    int result = vhd_image_begin(image);
    if (result == 0)
        result = drop_zeroes(&compaction);
    if (result == 0)
        result = vhd_space_collect(image, &space);
    if (result < 0)
        return result;
    result = fill_gaps(&compaction, &space);
    vhd_space_deinit(&space);
    int cut = vhd_image_cut_off(image); // also of what was done until it was interrupted
    return result < 0 ? result : cut;
}
