// SPDX-License-Identifier: Apache-2.0
#include "vhd/edit/copy.h"

#include <errno.h>
#include <string.h>
#include <sys/param.h>

#include "base/check.h"
#include "base/cleanup.h"
#include "base/memory.h"
#include "vhd/edit/found_data.h"
#include "vhd/edit/link.h"
#include "vhd/edit/resize.h"
#include "vhd/image_private.h"
#include "vhd/vhdx_items.h"

enum {
    PART_BYTES = 1 << 20,
    SHARE_BYTES = 64 << 20, // at once, so that progress is seen
    GRAIN_BYTES = 4096,     // zeroes are looked for, and extents shared, in these units
};

struct copy {
    struct vhd_found_data found;
    struct vhd_image *target;
    bool is_blank; // the target reads as zeroes
    uint8_t *buffer;
    bool can_share;
    uint64_t shared_bytes;
};

// --- sharing ---------------------------------------------------------------------------------

// The range's place in the target's file, which gets a block for it if need be.
static int place(struct vhd_image *target, uint64_t offset, uint64_t length,
                 struct vhd_extent *extent)
{
    *extent = vhd_map_lookup(&target->map, offset, length);
    if (extent->can_write)
        return 0;
    int result = vhd_image_reserve(target, offset >> target->map.block_shift);
    *extent = vhd_map_lookup(&target->map, offset, length);
    return result;
}

// Returns the bytes that are shared now; 0: they have to be copied.
static int64_t share(struct copy *copy, struct vhd_file *file, uint64_t file_offset,
                     uint64_t offset, uint64_t length)
{
    struct vhd_extent extent;
    if (!copy->can_share || file_offset % GRAIN_BYTES != 0 || offset % GRAIN_BYTES != 0 ||
        length < GRAIN_BYTES)
        return 0;
    int result = place(copy->target, offset, MIN(length, SHARE_BYTES), &extent);
    if (result < 0)
        return result;
    length = extent.length / GRAIN_BYTES * GRAIN_BYTES;
    if (extent.file_offset % GRAIN_BYTES != 0 || length == 0)
        return 0;
    result = vhd_file_share(file, file_offset, copy->target->file, extent.file_offset, length);
    if (result == -EOPNOTSUPP)
        copy->can_share = false;
    if (result < 0)
        return result == -EOPNOTSUPP ? 0 : result;
    copy->shared_bytes += length;
    return (int64_t)length;
}

// --- copying ---------------------------------------------------------------------------------

static int clear(struct copy *copy, uint64_t offset, uint64_t length)
{
    return copy->is_blank ? 0 : vhd_image_zero(copy->target, offset, length);
}

// The length of what begins there and is zero throughout, or nowhere, in grains.
static size_t measure_run(const uint8_t *bytes, size_t length, bool *is_hole)
{
    size_t end = 0;
    while (end < length) {
        size_t grain = length - end < GRAIN_BYTES ? length - end : GRAIN_BYTES;
        bool is_zeroes = memory_is_zero(bytes + end, grain);
        if (end == 0)
            *is_hole = is_zeroes;
        else if (is_zeroes != *is_hole)
            break;
        end += grain;
    }
    return end;
}

static int write_data(struct copy *copy, uint64_t offset, const uint8_t *bytes, size_t length)
{
    int result = 0;
    for (size_t done = 0, run; result == 0 && done < length; done += run) {
        bool is_hole = false;
        run = measure_run(bytes + done, length - done, &is_hole);
        result = is_hole ? clear(copy, offset + done, run)
                         : vhd_image_write(copy->target, offset + done, bytes + done, run);
    }
    return result;
}

// Copies the first part of a range that `file` has at file_offset. Returns its length.
static int64_t copy_data(struct copy *copy, struct vhd_file *file, uint64_t file_offset,
                         uint64_t offset, uint64_t length)
{
    int result = vhd_found_data_seek(&copy->found, file, file_offset);
    uint64_t begin = copy->found.begin, end = copy->found.end;
    if (result == 0 && begin > file_offset) {
        if (begin - file_offset < length)
            length = begin - file_offset;
        result = clear(copy, offset, length);
        return result < 0 ? result : (int64_t)length;
    }
    if (result == 0 && end - file_offset < length)
        length = end - file_offset;
    int64_t shared = result < 0 ? result : share(copy, file, file_offset, offset, length);
    if (shared != 0)
        return shared;
    if (length > PART_BYTES)
        length = PART_BYTES;
    result = vhd_file_read(file, file_offset, copy->buffer, length);
    if (result == 0)
        result = write_data(copy, offset, copy->buffer, length);
    return result < 0 ? result : (int64_t)length;
}

// Copies the first part of a range that lies there. Returns its length.
static int64_t copy_extent(struct copy *copy, struct vhd_file *file,
                           const struct vhd_extent *extent, uint64_t offset)
{
    if (extent->source == VHD_SOURCE_FILE)
        return copy_data(copy, file, extent->file_offset, offset, extent->length);
    int result = extent->source == VHD_SOURCE_ZEROES ? clear(copy, offset, extent->length) : 0;
    return result < 0 ? result : (int64_t)extent->length;
}

static bool goes_on(struct vhd_progress *progress, uint64_t done, uint64_t total)
{
    return progress == NULL || progress->report(progress, done, total);
}

int vhd_copy(struct vhd_image *source, struct vhd_image *target, struct vhd_progress *progress,
             uint64_t *shared_bytes)
{
    CLEANUP_FREE uint8_t *buffer = memory_new(PART_BYTES);
    struct copy copy = {.target = target, .is_blank = true, .buffer = buffer, .can_share = true};
    uint64_t total = source->map.size_bytes, offset = 0;
    CHECK(target->map.size_bytes >= total);
    int begun = vhd_image_begin_writes(target);
    if (begun < 0)
        return begun;
    for (uint64_t wanted = SHARE_BYTES; offset < total;) {
        struct vhd_image *holder;
        struct vhd_extent extent;
        int64_t done =
            vhd_image_find(source, offset, MIN(wanted, total - offset), &holder, &extent);
        if (done == 0)
            done = copy_extent(&copy, holder == NULL ? NULL : holder->file, &extent, offset);
        if (done < 0)
            return (int)done;
        offset += (uint64_t)done;
        wanted = MAX(2 * (uint64_t)done, SHARE_BYTES); // only a hole is longer than that
        if (!goes_on(progress, offset, total))
            return -ECANCELED;
    }
    if (shared_bytes != NULL)
        *shared_bytes = copy.shared_bytes;
    return vhd_image_flush(target);
}

int vhd_merge(struct vhd_image *image, struct vhd_progress *progress, struct text *why)
{
    CLEANUP_FREE uint8_t *buffer = memory_new(PART_BYTES);
    struct copy copy = {.target = image->parent, .buffer = buffer, .can_share = true};
    uint64_t total = image->map.size_bytes, offset = 0;
    int result = vhd_link_expect_change(image);
    if (result == 0 && total > image->parent->map.size_bytes)
        result = vhd_resize(image->parent, total, why);
    if (result == 0)
        result = vhd_image_begin_writes(image->parent);
    while (result == 0 && offset < total) {
        struct vhd_extent extent;
        uint64_t wanted = total - offset < SHARE_BYTES ? total - offset : SHARE_BYTES;
        int64_t done = vhd_image_own(image, offset, wanted, &extent);
        if (done == 0)
            done = copy_extent(&copy, image->file, &extent, offset);
        if (done < 0)
            return (int)done;
        offset += (uint64_t)done;
        if (!goes_on(progress, offset, total))
            return -ECANCELED;
    }
    if (result == 0 && image->format == VHD_FORMAT_VHDX)
        result = vhdx_items_copy(image, image->parent->file, &image->parent->vhdx.regions);
    return result < 0 ? result : vhd_image_flush(image->parent);
}
