// SPDX-License-Identifier: Apache-2.0
// Writing: the order that vhd.h promises. A write makes its block whole first: in a differencing
// image the parent's sectors around it are copied once, and from then on the block is read and
// written in place, by any thread, however long the chain is.
#include <stdlib.h>
#include <string.h>

#include "base/check.h"
#include "base/cleanup.h"
#include "base/error.h"
#include "base/memory.h"
#include "base/sabotage.h"
#include "vhd/batmap.h"
#include "vhd/image_private.h"

enum { COPY_BYTES = 256 << 10 };

int vhd_image_begin(struct vhd_image *image)
{
    if (image->file->is_read_only)
        return -EROFS;
    if (image->has_begun)
        return 0;
    if (image->damaged_count > 0)
        return -ERROR_IMAGE_NEEDS_CHECK;
    int result = image->layout == NULL ? 0 : image->layout->begin(image, false);
    image->has_begun = result == 0;
    return result;
}

int vhd_image_begin_writes(struct vhd_image *image)
{
    int result = vhd_image_begin(image);
    if (result < 0 || image->has_changed)
        return result;
    if (image->layout != NULL)
        result = image->layout->begin(image, true);
    image->has_changed = result == 0;
    return result;
}

// --- the block table -------------------------------------------------------------------------

static int by_offset(const void *a, const void *b)
{
    const struct vhd_entry *left = a, *right = b;
    return left->offset < right->offset ? -1 : left->offset > right->offset;
}

// Writes the entries from `entry` on that lie in one sector of the file; returns how many.
static int write_sector(struct vhd_image *image, const struct vhd_entry *entry, unsigned count)
{
    uint8_t sector[VHD_FILE_SECTOR_BYTES];
    uint64_t begin = entry->offset / sizeof(sector) * sizeof(sector);
    uint64_t end = begin + sizeof(sector);
    if (end > image->file->size_bytes)
        end = image->file->size_bytes;
    int result = vhd_file_read(image->file, begin, sector, end - begin);
    if (result < 0)
        return result;
    unsigned done = 0;
    for (; done < count && entry[done].offset < end; done++)
        memcpy(sector + (entry[done].offset - begin), entry[done].bytes, entry[done].length);
    result = vhd_file_write(image->file, begin, sector, end - begin);
    return result < 0 ? result : (int)done;
}

static int write_entries(struct vhd_image *image)
{
    unsigned count = image->pending_count;
    qsort(image->pending, count, sizeof(*image->pending), by_offset);
    for (unsigned i = 0; i < count;) {
        int written = write_sector(image, image->pending + i, count - i);
        if (written < 0)
            return written;
        i += (unsigned)written;
    }
    return 0;
}

// After a flush that failed nobody knows what the host still has: the next one must not say that
// all is well.
static int flush_file(struct vhd_image *image)
{
    if (image->failure == 0)
        image->failure = vhd_file_flush(image->file);
    return image->failure;
}

// Entries that find no room on a full file system stay pending, and are written by the next flush.
static int commit(struct vhd_image *image)
{
    int result = SABOTAGE(image_table_before_data) ? 0 : flush_file(image);
    if (result == 0)
        result = write_entries(image);
    if (result == 0 && !SABOTAGE(image_ack_before_table))
        result = flush_file(image);
    return result;
}

int vhd_image_flush(struct vhd_image *image)
{
    int result = image->pending_count == 0 ? flush_file(image) : commit(image);
    if (result == 0)
        atomic_store(&image->pending_count, 0);
    return result;
}

bool vhd_image_has_pending(const struct vhd_image *image)
{
    return atomic_load(&image->pending_count) != 0;
}

int vhd_image_note(struct vhd_image *image, struct vhd_entry entry)
{
    if (image->pending == NULL)
        image->pending = memory_new(VHD_PENDING_MAX * sizeof(*image->pending));
    if (image->pending_count == VHD_PENDING_MAX) {
        int result = vhd_image_flush(image);
        if (result < 0)
            return result;
    }
    image->pending[image->pending_count] = entry;
    atomic_fetch_add(&image->pending_count, 1);
    return 0;
}

int vhd_image_drop(struct vhd_image *image, uint64_t block, enum vhd_block_state state)
{
    int result = vhd_batmap_clear(image, block);
    if (result == 0)
        result = vhd_image_note(image, image->layout->entry(image, block, state, 0));
    if (result == 0)
        vhd_map_set(&image->map, block, state, 0);
    return result;
}

// --- blocks ----------------------------------------------------------------------------------

// Copies what the parents have of a range to its place in our file, which reads as zeroes.
static int copy_up(struct vhd_image *image, uint64_t offset, uint64_t length, uint64_t file_offset)
{
    CLEANUP_FREE uint8_t *buffer = NULL;
    while (length > 0) {
        struct vhd_image *holder;
        struct vhd_extent extent;
        uint64_t part = length < COPY_BYTES ? length : COPY_BYTES;
        int result = vhd_image_find(image->parent, offset, part, &holder, &extent);
        if (result == 0 && extent.source == VHD_SOURCE_FILE) {
            if (buffer == NULL)
                buffer = memory_new(COPY_BYTES);
            result = vhd_file_read(holder->file, extent.file_offset, buffer, extent.length);
            if (result == 0)
                result = vhd_file_write(image->file, file_offset, buffer, extent.length);
        }
        if (result < 0)
            return result;
        offset += extent.length;
        file_offset += extent.length;
        length -= extent.length;
    }
    return 0;
}

uint64_t vhd_image_block_end(const struct vhd_image *image, uint64_t block)
{
    uint64_t end = (block + 1) << image->map.block_shift;
    return end < image->map.size_bytes ? end : image->map.size_bytes;
}

// A write that failed left its new block without a name: the next one takes the room, if it reads
// as zeroes again. Who waits for space tries often.
static void give_room_back(struct vhd_image *image, uint64_t end, uint64_t data_offset)
{
    if (image->end != end &&
        vhd_file_zero(image->file, data_offset, vhd_image_block_bytes(image)) == 0)
        image->end = end;
}

// A new block that holds `buffer` at [offset, offset + length), zeroes for NULL, and around it what
// was read there before.
static int allocate(struct vhd_image *image, uint64_t offset, const void *buffer, uint64_t length)
{
    uint64_t block = offset >> image->map.block_shift, data_offset = 0;
    uint64_t begin = block << image->map.block_shift, end = vhd_image_block_end(image, block);
    uint64_t old_end = image->end;
    bool has_parent = vhd_map_state(&image->map, block) == VHD_BLOCK_PARENT;
    if (has_parent && image->parent == NULL)
        return -ERROR_IMAGE_PARENT;
    int result = image->layout->add_block(image, &data_offset);
    if (result == 0 && has_parent)
        result = copy_up(image, begin, offset - begin, data_offset);
    if (result == 0 && buffer != NULL)
        result = vhd_file_write(image->file, data_offset + (offset - begin), buffer, length);
    if (result == 0 && has_parent)
        result = copy_up(image, offset + length, end - offset - length,
                         data_offset + (offset + length - begin));
    if (result == 0)
        result =
            vhd_image_note(image, image->layout->entry(image, block, VHD_BLOCK_WHOLE, data_offset));
    if (result == 0)
        vhd_map_set(&image->map, block, VHD_BLOCK_WHOLE, data_offset);
    else
        give_room_back(image, old_end, data_offset);
    return result;
}

// Copies the sectors that a mixed block lacks from the parent.
static int fill_gaps(struct vhd_image *image, uint64_t block)
{
    const uint8_t *bits;
    uint64_t begin = block << image->map.block_shift, sector_bytes = image->sector_bytes;
    uint64_t count = (vhd_image_block_end(image, block) - begin + sector_bytes - 1) / sector_bytes;
    int result = vhd_image_bitmap(image, block, &bits);
    for (uint64_t first = 0, next; result == 0 && first < count; first = next) {
        bool is_here = bits[first / 8] >> (first % 8) & 1;
        for (next = first + 1; next < count && (bits[next / 8] >> (next % 8) & 1) == is_here;)
            next++;
        uint64_t data_offset = vhd_map_data_offset(&image->map, block) + first * sector_bytes;
        uint64_t offset = begin + first * sector_bytes, end = begin + next * sector_bytes;
        if (end > image->map.size_bytes)
            end = image->map.size_bytes;
        if (is_here)
            continue;
        result = vhd_file_zero(image->file, data_offset, end - offset);
        if (result == 0 && image->parent != NULL)
            result = copy_up(image, offset, end - offset, data_offset);
    }
    return result;
}

// Makes a block whole that is in the file already.
static int complete(struct vhd_image *image, uint64_t block)
{
    int result = 0;
    if (vhd_map_state(&image->map, block) == VHD_BLOCK_MIXED)
        result = image->kind == VHD_DIFFERENCING && image->parent == NULL ? -ERROR_IMAGE_PARENT
                                                                          : fill_gaps(image, block);
    if (result == 0)
        result = image->layout->fill_bitmap(image, block);
    if (result == 0)
        vhd_map_set(&image->map, block, VHD_BLOCK_WHOLE, vhd_map_data_offset(&image->map, block));
    return result;
}

int vhd_image_reserve(struct vhd_image *image, uint64_t block)
{
    enum vhd_block_state state = vhd_map_state(&image->map, block);
    int result = vhd_image_begin(image);
    if (result < 0)
        return result;
    if (state == VHD_BLOCK_ZEROES || state == VHD_BLOCK_PARENT)
        return allocate(image, block << image->map.block_shift, NULL, 0);
    return state == VHD_BLOCK_WHOLE ? 0 : complete(image, block);
}

// --- ranges ----------------------------------------------------------------------------------

static int change_in_place(struct vhd_image *image, const struct vhd_extent *extent,
                           const void *buffer)
{
    return buffer != NULL ? vhd_file_write(image->file, extent->file_offset, buffer, extent->length)
                          : vhd_file_zero(image->file, extent->file_offset, extent->length);
}

// Writes the part of the range that lies in its first block, or is in one piece; sets `*done`.
static int change_part(struct vhd_image *image, uint64_t offset, const void *buffer,
                       uint64_t length, uint64_t *done)
{
    struct vhd_extent extent = vhd_map_lookup(&image->map, offset, length);
    *done = extent.length;
    if (extent.can_write)
        return change_in_place(image, &extent, buffer);
    uint64_t block = offset >> image->map.block_shift;
    uint64_t end = vhd_image_block_end(image, block);
    if (length > end - offset)
        length = end - offset;
    *done = length;
    switch (extent.source) {
    case VHD_SOURCE_ZEROES:
    case VHD_SOURCE_PARENT:
        if (buffer == NULL && vhd_image_is_hole(image, offset, length))
            return 0;
        return allocate(image, offset, buffer, length);
    case VHD_SOURCE_DAMAGED:
        return -ERROR_IMAGE_BLOCK;
    default:
        *done = 0; // the next look finds it whole
        return complete(image, block);
    }
}

static int change(struct vhd_image *image, uint64_t offset, const void *buffer, uint64_t length)
{
    CHECK(offset <= image->map.size_bytes && length <= image->map.size_bytes - offset);
    int result = vhd_image_begin_writes(image);
    while (result == 0 && length > 0) {
        uint64_t done;
        result = change_part(image, offset, buffer, length, &done);
        buffer = buffer == NULL ? NULL : (const uint8_t *)buffer + done;
        offset += done;
        length -= done;
    }
    return result;
}

int vhd_image_write(struct vhd_image *image, uint64_t offset, const void *buffer, size_t length)
{
    CHECK(buffer != NULL || length == 0);
    return change(image, offset, buffer, length);
}

int vhd_image_zero(struct vhd_image *image, uint64_t offset, uint64_t length)
{
    return change(image, offset, NULL, length);
}
