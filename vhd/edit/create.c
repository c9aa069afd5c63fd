// SPDX-License-Identifier: Apache-2.0
#include "vhd/edit/create.h"

#include <errno.h>

#include "base/check.h"
#include "base/error.h"
#include "vhd/edit/create_private.h"
#include "vhd/image_private.h"

static bool is_sector_size(uint32_t bytes)
{
    return bytes == 512 || bytes == 4096;
}

static void fill_defaults(struct vhd_create_request *request)
{
    const struct vhd_image *parent = request->link.parent;
    bool is_vhdx = request->format == VHD_FORMAT_VHDX;
    if (parent != NULL && request->size_bytes == 0)
        request->size_bytes = parent->map.size_bytes;
    if (request->block_bytes == 0)
        request->block_bytes =
            is_vhdx && parent == NULL ? VHDX_BLOCK_BYTES_DEFAULT : VHD_BLOCK_BYTES_DEFAULT;
    if (request->sector_bytes == 0)
        request->sector_bytes = parent == NULL ? 512 : parent->sector_bytes;
    if (request->original == NULL)
        request->original = parent;
    if (request->physical_sector_bytes == 0 && parent != NULL)
        request->physical_sector_bytes = parent->physical_sector_bytes;
    if (request->physical_sector_bytes == 0)
        request->physical_sector_bytes = is_vhdx ? 4096 : 512;
}

static int check_size(const struct vhd_create_request *request, struct text *why)
{
    bool is_vhdx = request->format == VHD_FORMAT_VHDX;
    uint64_t most = is_vhdx ? VHDX_SIZE_BYTES_MAX : VHD_SIZE_BYTES_MAX;
    if (request->size_bytes > most) {
        text_add(why, "%llu bytes is too large for a %s: at most %s",
                 (unsigned long long)request->size_bytes, is_vhdx ? "VHDX" : "VHD",
                 is_vhdx ? "64 TiB" : "2040 GiB; a VHDX can have 64 TiB");
        return -ERROR_IMAGE_SIZE;
    }
    if (request->size_bytes != 0 && request->size_bytes % request->sector_bytes == 0)
        return 0;
    text_add(why, "the disk size must be a multiple of the %u-byte sector size, not %llu bytes",
             request->sector_bytes, (unsigned long long)request->size_bytes);
    return -ERROR_IMAGE_SIZE;
}

static int check_request(const struct vhd_create_request *request, struct text *why)
{
    bool is_vhdx = request->format == VHD_FORMAT_VHDX;
    uint32_t block = request->block_bytes;
    uint32_t least = is_vhdx ? VHDX_BLOCK_BYTES_MIN : VHD_BLOCK_BYTES_MIN;
    if (block < least || block > VHDX_BLOCK_BYTES_MAX || (block & (block - 1)) != 0) {
        text_add(why, "the block size must be a power of two from %s to 256 MiB, not ",
                 is_vhdx ? "1 MiB" : "4 KiB");
        text_add_size(why, block);
        return -EINVAL;
    }
    if (!is_sector_size(request->sector_bytes) || !is_sector_size(request->physical_sector_bytes) ||
        (!is_vhdx && request->sector_bytes != 512)) {
        text_add(why, is_vhdx ? "the sector size must be 512 or 4096 bytes"
                              : "a VHD must have 512-byte sectors; a VHDX can have 4096");
        return -EINVAL;
    }
    if (request->link.parent != NULL && request->link.parent->format != request->format) {
        text_add(why, "an image must have the format of its parent, but %s has a different one",
                 request->link.parent->file->name);
        return -EINVAL;
    }
    if (request->link.parent != NULL &&
        request->link.parent->sector_bytes != request->sector_bytes) {
        text_add(why, "the sector size must match the parent's: %s has %u-byte sectors",
                 request->link.parent->file->name, request->link.parent->sector_bytes);
        return -EINVAL;
    }
    return check_size(request, why);
}

int vhd_create(struct vhd_file *file, const struct vhd_create_request *wanted, struct text *why)
{
    struct vhd_create_request request = *wanted;
    CHECK(file->size_bytes == 0);
    CHECK((request.kind == VHD_DIFFERENCING) == (request.link.parent != NULL));
    fill_defaults(&request);
    int result = 0;
    if (request.format != VHD_FORMAT_RAW)
        result = check_request(&request, why);
    if (result < 0)
        return result;
    switch (request.format) {
    case VHD_FORMAT_VHD:
        return vhd_create_vhd(file, &request);
    case VHD_FORMAT_VHDX:
        return vhd_create_vhdx(file, &request);
    default:
        return vhd_file_resize(file, request.size_bytes);
    }
}
