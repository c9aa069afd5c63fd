// SPDX-License-Identifier: Apache-2.0
#include "vhd/edit/source.h"

#include "base/cleanup.h"
#include "base/error.h"
#include "base/memory.h"
#include "vhd/edit/check.h"
#include "vhd/image_private.h"

struct verification {
    struct vhd_check check; // first
    char finding[256];      // the first that concerns data
};

static void keep_finding(struct vhd_check *check, const char *sentence)
{
    struct verification *verification = (struct verification *)check;
    if (check->data_problem_count == 1)
        text_copy(verification->finding, sizeof(verification->finding), sentence);
}

int vhd_source_verify(struct vhd_image *image, struct text *why)
{
    for (struct vhd_image *at = image; at != NULL; at = at->parent) {
        struct verification verification = {.check.report = keep_finding};
        int result = vhd_check_image(at, false, &verification.check);
        if (verification.check.data_problem_count > 0) {
            text_add(why, "%s is damaged or incomplete: %s (see lunvhd check)",
                     at == image ? "the image" : at->file->name, verification.finding);
            return -ERROR_IMAGE_NEEDS_CHECK;
        }
        if (result < 0)
            return result;
    }
    return 0;
}

bool vhd_source_is_xen(const struct vhd_image *image)
{
    return image->format == VHD_FORMAT_VHD && vhd_footer_is_xen(&image->vhd.footer);
}

bool vhd_source_is_hidden(const struct vhd_image *image)
{
    return vhd_source_is_xen(image) && image->vhd.footer.reserved[0] != 0;
}

int vhd_source_partitions(struct vhd_image *image, struct vhd_partitions *partitions)
{
    uint64_t size_bytes = image->map.size_bytes;
    size_t count = size_bytes < VHD_PARTITIONS_BYTES ? size_bytes : VHD_PARTITIONS_BYTES;
    CLEANUP_FREE uint8_t *bytes = memory_new(count);
    int result = vhd_image_read(image, 0, bytes, count);
    *partitions = vhd_partitions_decode(bytes, result == 0 ? count : 0);
    return result;
}

int vhd_source_verify_length(struct vhd_image *image, struct text *why)
{
    struct vhd_partitions partitions;
    int result = vhd_source_partitions(image, &partitions);
    if (result < 0 || partitions.end_bytes <= image->map.size_bytes)
        return result;
    text_add(why,
             "the disk is incomplete: it has %llu bytes, but its last partition ends at %llu; "
             "use --from raw to accept it",
             (unsigned long long)image->map.size_bytes, (unsigned long long)partitions.end_bytes);
    return -ERROR_IMAGE_SIZE;
}

uint32_t vhd_source_sector_bytes(struct vhd_image *image)
{
    struct vhd_partitions partitions = {0};
    if (image->format == VHD_FORMAT_RAW)
        vhd_source_partitions(image, &partitions); // the copy reports a read error
    return partitions.sector_bytes != 0 ? partitions.sector_bytes : image->sector_bytes;
}

struct vhd_create_request vhd_source_request(struct vhd_image *image, enum vhd_format format)
{
    struct vhd_create_request request = {
        .format = format,
        .kind = VHD_DYNAMIC,
        .size_bytes = image->map.size_bytes,
        .sector_bytes = format == VHD_FORMAT_VHDX ? vhd_source_sector_bytes(image) : 512,
    };
    if (format == VHD_FORMAT_VHDX && image->format == VHD_FORMAT_VHDX)
        request.physical_sector_bytes = image->physical_sector_bytes;
    if (format != VHD_FORMAT_RAW)
        request.size_bytes = vhd_round_up(request.size_bytes, request.sector_bytes);
    return request;
}
