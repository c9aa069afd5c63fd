// SPDX-License-Identifier: Apache-2.0
#include "fsck/rescue/padded_device.h"

#include <errno.h>
#include <string.h>

#include "fs/format/format.h"

static int perform(struct block_device *real, const struct block_request *request)
{
    uint64_t end = real->size_bytes / BLOCK_BYTES * BLOCK_BYTES;
    uint64_t left = request->offset < end ? end - request->offset : 0;
    size_t length = request->length < left ? request->length : (size_t)left;
    switch (request->operation) {
    case BLOCK_READ:
        memset((uint8_t *)request->buffer + length, 0, request->length - length);
        return length == 0
                   ? 0
                   : block_device_read(real, NULL, request->offset, request->buffer, length);
    case BLOCK_WRITE:
        return length == 0
                   ? 0
                   : block_device_write(real, NULL, request->offset, request->buffer, length);
    case BLOCK_FLUSH:
        return block_device_flush(real, NULL);
    default:
        return -EOPNOTSUPP;
    }
}

static void submit(struct block_device *device, struct block_request *request)
{
    request->complete(request, perform(((struct padded_device *)device)->real, request));
}

void padded_device_init(struct padded_device *padded, struct block_device *real)
{
    static const struct block_device_operations operations = {.submit = submit};
    *padded = (struct padded_device){.device = *real, .real = real};
    padded->device.operations = &operations;
    padded->device.size_bytes = FORMAT_BLOCK_COUNT_MAX * BLOCK_BYTES;
}
