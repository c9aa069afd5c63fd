// SPDX-License-Identifier: Apache-2.0
#include "base/block/block_device_file.h"

#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "base/block/block_device_luns.h"
#include "base/check.h"

struct block_device_file {
    struct block_device device; // first: a device is its file
    struct block_device_luns luns;
    uint64_t written_bytes;
};

static int perform(struct block_device_file *file, const struct block_request *request)
{
    switch (request->operation) {
    case BLOCK_WRITE:
        file->written_bytes += request->length;
        return block_device_luns_transfer(&file->luns, request);
    case BLOCK_READ:
        return block_device_luns_transfer(&file->luns, request);
    case BLOCK_FLUSH:
        return block_device_luns_sync(&file->luns);
    case BLOCK_DISCARD:
        return block_device_luns_discard(&file->luns, request->offset, request->length);
    case BLOCK_ZERO:
        return block_device_luns_zero(&file->luns, request->offset, request->length);
    }
    CHECK(!"unknown block operation");
}

static void file_submit(struct block_device *device, struct block_request *request)
{
    request->complete(request, perform((struct block_device_file *)device, request));
}

static void file_close(struct block_device *device)
{
    struct block_device_file *file = (struct block_device_file *)device;
    block_device_luns_close(&file->luns);
    free(file);
}

static uint64_t file_measure(struct block_device *device)
{
    return block_device_luns_size(&((struct block_device_file *)device)->luns);
}

static const struct block_device_operations file_operations = {
    .submit = file_submit,
    .close = file_close,
    .measure = file_measure,
};

int block_device_file_open(const char *path, unsigned flags, struct block_device **device)
{
    struct block_device_opened opened;
    int result = block_device_open_patiently(path, flags, &opened);
    if (result < 0)
        return result;
    struct block_device_file *file = calloc(1, sizeof(*file));
    CHECK(file != NULL);
    block_device_luns_init(&file->luns, &opened);
    file->device = (struct block_device){
        .operations = &file_operations,
        .size_bytes = opened.size_bytes,
        .sector_bytes = opened.sector_bytes,
        .has_volatile_cache = opened.has_volatile_cache || !opened.is_direct,
        .is_read_only = (flags & BLOCK_DEVICE_READ_ONLY) != 0,
    };
    snprintf(file->device.name, sizeof(file->device.name), "%s", path);
    *device = &file->device;
    return 0;
}

void block_device_file_stripe(struct block_device *device, struct stripes stripes)
{
    ((struct block_device_file *)device)->luns.map.stripes = stripes;
}

int block_device_file_add(struct block_device *device, const char *path, unsigned flags,
                          uint64_t start, uint64_t skip)
{
    struct block_device_file *file = (struct block_device_file *)device;
    struct block_device_opened opened;
    int result = block_device_open_patiently(path, flags, &opened);
    if (result < 0)
        return result;
    result = block_device_luns_add(&file->luns, device, &opened, start, skip);
    if (result < 0)
        close(opened.fd);
    return result;
}

int block_device_file_descriptor(const struct block_device *device)
{
    return ((const struct block_device_file *)device)->luns.opened[0].fd;
}

uint64_t block_device_file_written_bytes(const struct block_device *device)
{
    return ((const struct block_device_file *)device)->written_bytes;
}

struct block_device_luns *block_device_file_parts(struct block_device *device)
{
    return &((struct block_device_file *)device)->luns;
}
