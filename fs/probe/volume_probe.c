// SPDX-License-Identifier: Apache-2.0
#include "fs/probe/volume_probe.h"

#include <errno.h>

#include "base/block/block_device_file.h"
#include "base/error.h"
#include "fs/format/format_find.h"

int volume_probe(const char *path, struct geometry *geometry)
{
    struct block_device *device;
    struct format_superblock_finding finding;
    int result =
        block_device_file_open(path, BLOCK_DEVICE_READ_ONLY | BLOCK_DEVICE_ALLOW_BUFFERED, &device);
    if (result != 0)
        return result;
    result = format_superblock_find(device, NULL, &finding);
    block_device_close(device);
    if (result == 0)
        *geometry = finding.places[finding.chosen].geometry;
    return result;
}

const char *volume_probe_error_text(int error)
{
    if (error == -EINVAL)
        return "the device has sectors larger than 4096 bytes or does not support direct I/O";
    if (error == -ETIMEDOUT)
        return "the device does not respond";
    return error_text(error);
}
