// SPDX-License-Identifier: Apache-2.0
// Growing an exported disk while its guest runs.
#include "fs/export/export_private.h"

#include <errno.h>
#include <fcntl.h>

#include "fs/export/export_block.h"
#include "fs/export/export_device.h"
#include "fs/export/vhost/vhost_server.h"
#include "fs/volume/volume.h"

// The guest goes on with its new size when this process is gone. By a handle of our own: the export
// may end meanwhile.
static int settle_size(struct exports *exports, uint64_t inode)
{
    struct open_file *file;
    int result = operation_open(exports->volume, inode, O_RDONLY, &file);
    if (result != 0)
        return result;
    result = operation_settle_file(exports->volume, file);
    operation_release(exports->volume, file);
    return result;
}

// The export may end meanwhile.
static int resize_block(struct exports *exports, uint64_t inode)
{
    struct export *export = exports_find_served(exports, inode);
    export_block_tell_size(export);
    while (export != NULL && export->block != NULL) {
        if (export_block_resize_result(export) != -EINPROGRESS)
            return export_block_resize_result(export);
        wait_queue_wait(exports->volume->scheduler, &exports->ended);
        export = exports_find_served(exports, inode);
    }
    return 0;
}

// A block export is in standby until its VM first writes to that disk. If another node owns the
// disk, setting the size fails, but the export can adopt a size that the owner has set.
static int check_file_grows(struct exports *exports, uint64_t inode, uint64_t size_bytes,
                            bool *has_size)
{
    struct attributes found;
    int result = operation_get_attributes(exports->volume, inode, &found);
    *has_size = result == 0 && (uint64_t)found.stat.st_size == size_bytes;
    return result == 0 && (uint64_t)found.stat.st_size > size_bytes ? -EINVAL : result;
}

int exports_resize(struct exports *exports, uint64_t inode, uint64_t size_bytes)
{
    struct export *export = exports_find_served(exports, inode);
    struct attributes wanted = {.stat = {.st_size = (off_t)size_bytes}}, out;
    if (export == NULL)
        return -ENOENT;
    if (export->options.format != EXPORT_RAW || export_is_foreign(&export->options))
        return -EOPNOTSUPP;
    bool is_standby = atomic_load(&export->served.disk.is_standby); // its size may be out of date
    if (is_standby && export->block == NULL)
        return -EBUSY;
    struct virtio_block_disk *disk = &export->served.disk.block;
    if (size_bytes < disk->size_bytes)
        return -EINVAL;
    bool is_block = export_is_block(&export->options), has_size = false;
    int result = is_block ? export_block_check_size(export, size_bytes) : 0;
    if (result == 0 && is_standby)
        result = check_file_grows(exports, inode, size_bytes, &has_size);
    if (result != 0 || exports_find_served(exports, inode) != export)
        return result != 0 ? result : -ENOENT;
    if (export_is_device(&export->options))
        result = export_device_grow(export->served.device, size_bytes);
    else if (!has_size)
        result = operation_set_attributes(exports->volume, inode, &wanted, SET_SIZE, &out);
    if (result != 0 || exports_find_served(exports, inode) != export) // deleted while we waited
        return result;
    if (!export_is_device(&export->options))
        result = settle_size(exports, inode);
    if (result != 0 || exports_find_served(exports, inode) != export)
        return result;
    __atomic_store_n(&disk->size_bytes, size_bytes, __ATOMIC_RELAXED);
    if (is_block)
        return resize_block(exports, inode);
    if (export->block != NULL)
        export_block_tell_size(export);
    vhost_server_tell_change(export->server);
    return 0;
}
