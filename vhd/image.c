// SPDX-License-Identifier: Apache-2.0
// Opening, closing and describing an image, whatever its format.
#include <stdlib.h>
#include <string.h>

#include "base/check.h"
#include "base/error.h"
#include "base/memory.h"
#include "vhd/image_headers.h"
#include "vhd/image_private.h"

// --- opening ---------------------------------------------------------------------------------

static int detect(struct vhd_file *file, enum vhd_format *format, struct text *why)
{
    struct vhd_footer_disk first = {0}, last = {0};
    int result = 0;
    if (file->size_bytes >= sizeof(first))
        result = vhd_file_read(file, 0, &first, sizeof(first));
    if (result == 0 && file->size_bytes >= sizeof(last))
        result = vhd_file_read(file, file->size_bytes - sizeof(last), &last, sizeof(last));
    if (result < 0)
        return result;
    *format = VHD_FORMAT_VHD;
    if (memcmp(first.cookie, "vhdxfile", 8) == 0)
        *format = VHD_FORMAT_VHDX;
    else if (!vhd_footer_has_cookie(&first) && !vhd_footer_has_cookie(&last)) {
        text_add(why, "it is neither a VHD nor a VHDX image; a raw disk has to be named as one");
        return -ERROR_IMAGE_FORMAT;
    }
    return 0;
}

static int open_raw(struct vhd_image *image, struct text *why)
{
    if (image->file->size_bytes < VHD_FILE_SECTOR_BYTES) {
        text_add(why, "a raw disk has at least one sector of 512 bytes");
        return -ERROR_IMAGE_SIZE;
    }
    vhd_map_init_linear(&image->map, image->file->size_bytes);
    return 0;
}

static int open_format(struct vhd_image *image, struct text *why)
{
    switch (image->format) {
    case VHD_FORMAT_VHD:
        return vhd_open_vhd(image, why);
    case VHD_FORMAT_VHDX:
        return vhd_open_vhdx(image, why);
    default:
        return open_raw(image, why);
    }
}

int vhd_image_open(struct vhd_file *file, enum vhd_format format, struct vhd_image **image,
                   struct text *why)
{
    TEXT(nobody, 256);
    if (why == NULL)
        why = &nobody;
    *image = NULL;
    int result = format == VHD_FORMAT_AUTO ? detect(file, &format, why) : 0;
    if (result < 0) {
        vhd_file_close(file);
        return result;
    }
    struct vhd_image *opened = memory_new(sizeof(*opened));
    opened->file = file;
    opened->format = format;
    opened->file_bytes = file->size_bytes;
    opened->sector_bytes = opened->physical_sector_bytes = VHD_FILE_SECTOR_BYTES;
    opened->bitmap_block = UINT64_MAX;
    result = open_format(opened, why);
    if (result < 0) {
        vhd_image_close(opened);
        return result;
    }
    *image = opened;
    return 0;
}

int vhd_image_read_headers(struct vhd_file *file, enum vhd_format format, uint64_t *size_bytes,
                           uint32_t *sector_bytes, struct text *why)
{
    struct vhd_image *image = memory_new(sizeof(*image));
    image->file = file;
    image->format = format;
    image->sector_bytes = VHD_FILE_SECTOR_BYTES;
    image->skips_table = true;
    int result = open_format(image, why);
    *size_bytes = image->map.size_bytes;
    *sector_bytes = image->sector_bytes;
    vhd_image_close(image);
    return result;
}

int vhd_image_measure(struct vhd_file *file, enum vhd_format format, uint64_t *bytes)
{
    TEXT(ignored, 256);
    uint32_t sector_bytes;
    return vhd_image_read_headers(file, format, bytes, &sector_bytes, &ignored);
}

static void forget(struct vhd_image *image)
{
    vhd_map_deinit(&image->map);
    for (unsigned i = 0; i < VHD_LOCATORS_MAX; i++) {
        free(image->locators[i]);
        image->locators[i] = NULL;
    }
    free(image->bitmap);
    image->bitmap = NULL;
    image->bitmap_block = UINT64_MAX;
    image->damaged_count = 0;
    image->end = 0;
}

int vhd_image_reload(struct vhd_image *image, struct text *why)
{
    CHECK(!vhd_image_has_pending(image));
    forget(image);
    return open_format(image, why);
}

static int close_one(struct vhd_image *image)
{
    int result = vhd_image_has_pending(image) ? vhd_image_flush(image) : 0;
    forget(image);
    free(image->pending);
    image->file->keeps_time = image->has_begun && !image->has_changed;
    vhd_file_close(image->file);
    free(image);
    return result;
}

int vhd_image_close(struct vhd_image *image)
{
    int result = 0;
    while (image != NULL) {
        struct vhd_image *parent = image->parent;
        int closed = close_one(image);
        result = result < 0 ? result : closed;
        image = parent;
    }
    return result;
}

// --- what it is ------------------------------------------------------------------------------

const struct vhd_map *vhd_image_map(const struct vhd_image *image)
{
    return &image->map;
}

struct vhd_file *vhd_image_file(const struct vhd_image *image)
{
    return image->file;
}

struct vhd_image *vhd_image_parent(const struct vhd_image *image)
{
    return image->parent;
}

static uint64_t count_stored(const struct vhd_map *map)
{
    uint64_t count = 0;
    if (map->block_shift == 0)
        return 0;
    for (uint64_t i = vhd_map_next(map, 0); i < map->block_count; i = vhd_map_next(map, i + 1))
        count += vhd_map_data_offset(map, i) != 0;
    return count;
}

static void describe_vhd(const struct vhd_vhd *vhd, struct vhd_information *information)
{
    memcpy(information->uuid, vhd->footer.uuid, 16);
    for (unsigned i = 0; i < 4; i++) {
        char c = vhd->footer.creator[i];
        information->creator[i] = (char)(c >= ' ' && c < 127 ? c : '\0');
    }
    if (information->kind != VHD_DIFFERENCING)
        return;
    memcpy(information->parent_uuid, vhd->header.parent_uuid, 16);
    uint32_t time_s = be32_get(vhd->header.parent_time_s);
    information->parent_modified_s = time_s == 0 ? 0 : VHD_EPOCH_S + time_s;
}

void vhd_image_information(const struct vhd_image *image, struct vhd_information *information)
{
    *information = (struct vhd_information){
        .format = image->format,
        .kind = image->kind,
        .size_bytes = image->map.size_bytes,
        .file_bytes = image->file_bytes,
        .block_bytes = image->map.block_shift == 0 ? 0 : vhd_image_block_bytes(image),
        .block_count = image->map.block_count,
        .blocks_stored = count_stored(&image->map),
        .blocks_damaged = image->damaged_count,
        .sector_bytes = image->sector_bytes,
        .physical_sector_bytes = image->physical_sector_bytes,
        .has_log = image->has_log,
        .parent_name = image->locators[0],
    };
    if (image->format == VHD_FORMAT_VHD)
        describe_vhd(&image->vhd, information);
    if (image->format == VHD_FORMAT_VHDX) {
        vhdx_guid_swap(image->vhdx.metadata.disk_id.bytes, information->uuid);
        vhdx_guid_swap(image->vhdx.parent_write.bytes, information->parent_uuid);
        text_copy(information->creator, sizeof(information->creator), image->vhdx.creator);
    }
}
