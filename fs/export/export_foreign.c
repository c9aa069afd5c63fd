// SPDX-License-Identifier: Apache-2.0
#include "fs/export/export_foreign.h"

#include <errno.h>
#include <stdlib.h>

#include "base/block/change_map.h"
#include "base/memory.h"
#include "fs/export/export_device.h"
#include "fs/export/queue/export_queue.h"
#include "vhd/host/file_posix.h"

struct export_foreign {
    struct vhd_image *image;
    struct vhd_information information;
    struct change_map changes;
};

static int open_changes(struct export_foreign *foreign, const struct export_device_wish *wish,
                        uint64_t disk_id)
{
    uint64_t disk_bytes = foreign->information.size_bytes;
    if (!wish->is_resumed)
        return change_map_create(&foreign->changes, wish->changes, disk_id, disk_bytes);
    int result = change_map_open(&foreign->changes, wish->changes);
    if (result != 0)
        return result;
    const struct change_map_file *known = foreign->changes.shared;
    return known->disk_id == disk_id && known->disk_bytes == disk_bytes ? 0 : -ESTALE;
}

int export_foreign_open(const struct export_device_wish *wish, uint64_t disk_id,
                        struct export_foreign **out, const char **why)
{
    static const enum vhd_format formats[] = {[EXPORT_RAW] = VHD_FORMAT_RAW,
                                              [EXPORT_VHD] = VHD_FORMAT_VHD,
                                              [EXPORT_VHDX] = VHD_FORMAT_VHDX};
    struct export_foreign *foreign = memory_new(sizeof(*foreign));
    struct vhd_posix_opener opener;
    vhd_posix_opener_init(&opener, 0);
    int result = vhd_chain_open(&opener.opener, wish->path, formats[wish->format],
                                VHD_CHAIN_WRITABLE, &foreign->image, NULL);
    if (result == -EBUSY)
        *why = "the disk or a child image of it is in use by another program";
    if (result == 0) {
        vhd_image_information(foreign->image, &foreign->information);
        result = open_changes(foreign, wish, disk_id);
    }
    if (result == 0)
        *out = foreign;
    else
        export_foreign_close(foreign);
    return result;
}

int export_foreign_close(struct export_foreign *foreign)
{
    if (foreign == NULL)
        return 0;
    int flushed = foreign->image != NULL ? vhd_image_flush(foreign->image) : 0;
    int closed = vhd_image_close(foreign->image);
    change_map_close(&foreign->changes);
    free(foreign);
    return flushed != 0 ? flushed : closed;
}

void export_foreign_describe(const struct export_foreign *foreign, struct virtio_block_disk *disk)
{
    disk->size_bytes = foreign->information.size_bytes;
    disk->sector_bytes = foreign->information.sector_bytes;
}

// `buffer` NULL: zeroes.
static int change(struct export_foreign *foreign, uint64_t offset, const void *buffer,
                  uint64_t length)
{
    int result = change_map_lock(&foreign->changes);
    if (result != 0)
        return result;
    change_map_stamp(&foreign->changes, offset, length);
    result = buffer != NULL ? vhd_image_write(foreign->image, offset, buffer, length)
                            : vhd_image_zero(foreign->image, offset, length);
    if (result == 0 && vhd_image_has_pending(foreign->image))
        result = vhd_image_flush(foreign->image);
    change_map_unlock(&foreign->changes);
    return result;
}

// A discard is a hint, and not taken. It is offered all the same: the guest keeps the features that
// it has booted with when its disk has moved in.
int64_t export_foreign_run(struct export_foreign *foreign, const struct export_request *request)
{
    const struct virtio_block_request *block = &request->block;
    uint64_t offset = block->offset + request->done;
    int result;
    switch (block->kind) {
    case VIRTIO_BLOCK_READ:
        result = vhd_image_read(foreign->image, offset, request->buffer, request->step_bytes);
        break;
    case VIRTIO_BLOCK_WRITE:
        result = change(foreign, offset, request->buffer, request->step_bytes);
        break;
    case VIRTIO_BLOCK_ZERO:
        return block->length > 0 ? change(foreign, offset, NULL, block->length) : 0;
    case VIRTIO_BLOCK_FLUSH:
        return vhd_image_flush(foreign->image);
    default:
        return 0;
    }
    return result < 0 ? result : (int64_t)request->step_bytes;
}
