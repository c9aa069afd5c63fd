// SPDX-License-Identifier: Apache-2.0
#include "fs/export/export_image.h"

#include <stdlib.h>

#include "base/check.h"
#include "base/memory.h"
#include "fs/export/queue/export_queue.h"
#include "fs/volume/volume.h"
#include "vhd/image_headers.h"

struct export_image {
    struct export_opener opener;
    struct export_disk *disk;
    struct scheduler *scheduler;
    struct vhd_image *image;
    bool is_busy; // the library has its one caller
    struct wait_queue turn;
};

static void take_turn(struct export_image *image)
{
    while (image->is_busy)
        wait_queue_wait(image->scheduler, &image->turn);
    image->is_busy = true;
}

static void end_turn(struct export_image *image)
{
    image->is_busy = false;
    wait_queue_wake_one(image->scheduler, &image->turn);
}

// --- in place ------------------------------------------------------------------------------------

// Children have to see that the disk changes, before the first byte of it does. Lanes may write
// from then on.
static int begin_writes(struct export_image *image)
{
    if (atomic_load(&image->disk->may_write_mapped))
        return 0;
    take_turn(image);
    int result = vhd_image_begin_writes(image->image);
    if (result == 0)
        atomic_store(&image->disk->may_write_mapped, true);
    end_turn(image);
    return result;
}

// Blocks that are in the file stay where they are, so that any number of callers change them.
static bool lies_in_place(const struct export_image *image, uint64_t offset, uint64_t length)
{
    while (length > 0) {
        struct vhd_extent extent = vhd_map_lookup(vhd_image_map(image->image), offset, length);
        if (!extent.can_write)
            return false;
        offset += extent.length;
        length -= extent.length;
    }
    return true;
}

// --- requests ------------------------------------------------------------------------------------

static int read_range(struct export_image *image, uint64_t offset, void *buffer, size_t length)
{
    if (!vhd_image_needs_bitmap(image->image, offset, length))
        return vhd_image_read(image->image, offset, buffer, length);
    take_turn(image);
    int result = vhd_image_read(image->image, offset, buffer, length);
    end_turn(image);
    return result;
}

// `buffer` NULL: zeroes.
static int change(struct export_image *image, uint64_t offset, const void *buffer, uint64_t length)
{
    int result = begin_writes(image);
    if (result != 0)
        return result;
    bool is_alone = !lies_in_place(image, offset, length);
    if (is_alone)
        take_turn(image);
    result = buffer != NULL ? vhd_image_write(image->image, offset, buffer, length)
                            : vhd_image_zero(image->image, offset, length);
    if (is_alone)
        end_turn(image);
    return result;
}

// Gives back what is in the file. What is not stays as it is: a discard asks for no zeroes, and
// those that hide a parent would take space.
static int discard(struct export_image *image, uint64_t offset, uint64_t length)
{
    int result = begin_writes(image);
    while (result == 0 && length > 0) {
        struct vhd_extent extent = vhd_map_lookup(vhd_image_map(image->image), offset, length);
        if (extent.can_write)
            result = vhd_image_zero(image->image, offset, extent.length);
        offset += extent.length;
        length -= extent.length;
    }
    return result;
}

static int flush(struct export_image *image)
{
    if (export_image_is_settled(image))
        return vhd_file_flush(vhd_image_file(image->image));
    take_turn(image);
    int result = vhd_image_flush(image->image);
    end_turn(image);
    return result;
}

bool export_image_is_settled(const struct export_image *image)
{
    return !vhd_image_has_pending(image->image);
}

// Those that wait for their turn find that one flush has done it for all of them.
int export_image_settle(struct export_image *image)
{
    int result = 0;
    if (export_image_is_settled(image))
        return 0;
    take_turn(image);
    if (!export_image_is_settled(image))
        result = vhd_image_flush(image->image);
    end_turn(image);
    return result;
}

int64_t export_image_run(struct export_image *image, const struct export_request *request)
{
    const struct virtio_block_request *block = &request->block;
    uint64_t offset = block->offset + request->done;
    int result;
    switch (block->kind) {
    case VIRTIO_BLOCK_READ:
        result = read_range(image, offset, request->buffer, request->step_bytes);
        return result < 0 ? result : (int64_t)request->step_bytes;
    case VIRTIO_BLOCK_WRITE:
        result = change(image, offset, request->buffer, request->step_bytes);
        return result < 0 ? result : (int64_t)request->step_bytes;
    case VIRTIO_BLOCK_FLUSH:
        return flush(image);
    case VIRTIO_BLOCK_DISCARD:
        return discard(image, offset, block->length);
    case VIRTIO_BLOCK_ZERO:
        return change(image, offset, NULL, block->length);
    case VIRTIO_BLOCK_ANSWERED:
        break;
    }
    CHECK(!"a request that the lane has answered");
}

// --- opening and closing -------------------------------------------------------------------------

static enum vhd_format format_of(const struct export_image_config *config)
{
    return config->format == EXPORT_VHDX ? VHD_FORMAT_VHDX : VHD_FORMAT_VHD;
}

static int open_chain(struct export_image *image, const struct export_image_config *config,
                      struct text *why)
{
    struct vhd_file *file;
    int result = export_file_new(&image->opener, &config->opened, &file);
    if (result != 0)
        return result;
    result = vhd_image_open(file, format_of(config), &image->image, why);
    return result < 0 ? result
                      : vhd_chain_open_parents(&image->opener.opener, image->image, 0, why);
}

int export_image_open(const struct export_image_config *config, struct export_image **out,
                      struct text *why)
{
    struct export_image *image = memory_new(sizeof(*image));
    struct vhd_information information;
    export_opener_init(&image->opener, config->volume, config->range_locks, config->buffers);
    image->opener.known = config->known_parents;
    image->opener.found = config->found_parents;
    image->disk = config->disk;
    image->scheduler = config->volume->scheduler;
    wait_queue_init(&image->turn);
    int result = open_chain(image, config, why);
    if (result < 0) {
        export_image_close(image);
        return result;
    }
    vhd_image_information(image->image, &information);
    config->disk->map = vhd_image_map(image->image);
    config->disk->block.size_bytes = information.size_bytes;
    config->disk->block.sector_bytes = information.sector_bytes;
    *out = image;
    return 0;
}

static int measure_headers(const struct export_image_config *config, struct text *why)
{
    struct export_opener opener;
    struct vhd_file *file;
    uint64_t size_bytes;
    uint32_t sector_bytes;
    export_opener_init(&opener, config->volume, NULL, config->buffers);
    int result = export_file_new(&opener, &config->opened, &file);
    if (result == 0)
        result = vhd_image_read_headers(file, format_of(config), &size_bytes, &sector_bytes, why);
    if (result != 0)
        return result;
    config->disk->block.size_bytes = size_bytes;
    config->disk->block.sector_bytes = sector_bytes;
    return 0;
}

int export_image_measure(const struct export_image_config *config, enum export_image_use use,
                         struct text *why)
{
    struct export_image_config reading = *config;
    struct export_image *image;
    reading.range_locks = NULL;
    reading.opened.is_writable = false;
    if (use == EXPORT_IMAGE_HEADERS)
        return measure_headers(&reading, why);
    int result = export_image_open(&reading, &image, why);
    config->disk->map = NULL;
    return result != 0 ? result : export_image_close(image);
}

int export_image_close(struct export_image *image)
{
    if (image == NULL)
        return 0;
    int result = vhd_image_close(image->image);
    free(image);
    return result;
}
