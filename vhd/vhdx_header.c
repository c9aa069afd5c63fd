// SPDX-License-Identifier: Apache-2.0
#include "vhd/vhdx_header.h"

#include <stdlib.h>
#include <string.h>

#include "base/check.h"
#include "base/error.h"
#include "base/memory.h"
#include "base/sabotage.h"
#include "vhd/image_uuid.h"
#include "vhd/replayed_file.h"

struct vhdx_guid vhdx_guid_new(void)
{
    struct vhdx_guid guid;
    uint8_t uuid[16];
    vhd_uuid_new(uuid);
    vhdx_guid_swap(uuid, guid.bytes);
    return guid;
}

// --- headers ---------------------------------------------------------------------------------

static uint64_t header_offset(unsigned index)
{
    return VHDX_HEADER_OFFSET + (uint64_t)index * VHDX_TABLE_BYTES;
}

static int find_header(struct vhd_image *image, struct text *why)
{
    struct vhdx_header_disk header;
    bool is_found = false;
    int read_error = 0;
    for (unsigned i = 0; i < 2; i++) {
        int result = vhd_file_read(image->file, header_offset(i), &header, sizeof(header));
        if (result < 0 && !error_is_check(result))
            read_error = result;
        if (result < 0 || !vhdx_header_is_valid(&header))
            continue;
        if (is_found && le64_get(header.sequence) <= le64_get(image->vhdx.header.sequence))
            continue;
        image->vhdx.header = header;
        image->vhdx.header_index = i;
        is_found = true;
    }
    if (!is_found && read_error < 0)
        return read_error;
    if (!is_found) {
        text_add(why, "both headers are damaged");
        return -ERROR_IMAGE_HEADER;
    }
    if (le16_get(image->vhdx.header.version) == 1)
        return 0;
    text_add(why, "the header has format version %u; only 1 is supported",
             le16_get(image->vhdx.header.version));
    return -ERROR_IMAGE_FEATURE;
}

static int write_once(struct vhd_image *image)
{
    struct vhd_vhdx *vhdx = &image->vhdx;
    unsigned other = 1 - vhdx->header_index;
    vhdx->header.sequence = le64_make(le64_get(vhdx->header.sequence) + 1);
    vhdx_header_seal(&vhdx->header);
    int result =
        vhd_file_write(image->file, header_offset(other), &vhdx->header, sizeof(vhdx->header));
    if (result == 0)
        result = vhd_file_flush(image->file);
    if (result == 0)
        vhdx->header_index = other;
    return result;
}

// Both, one after the other: should the newer one go bad one day, the older one must not bring a
// log back that was replayed long ago.
int vhdx_header_write(struct vhd_image *image)
{
    CHECK(vhdx_guid_is_zero(&image->vhdx.header.log));
    int result = write_once(image);
    return result < 0 ? result : write_once(image);
}

// --- the log ---------------------------------------------------------------------------------

static int read_log(struct vhd_image *image, struct vhdx_log_plan *plan, struct text *why)
{
    const struct vhdx_header_disk *header = &image->vhdx.header;
    uint64_t offset = le64_get(header->log_offset), file_bytes = image->file->size_bytes;
    uint32_t length = le32_get(header->log_length);
    if (le16_get(header->log_version) != 0 || length == 0 || length > VHDX_LOG_BYTES_MAX ||
        length % VHDX_LOG_SECTOR_BYTES != 0 || offset < VHDX_ALIGNMENT || offset > file_bytes ||
        length > file_bytes - offset) {
        text_add(why,
                 "the header has an invalid log: version %u, offset %llu, %u bytes, in a file of "
                 "%llu bytes",
                 le16_get(header->log_version), (unsigned long long)offset, length,
                 (unsigned long long)file_bytes);
        return -ERROR_IMAGE_LOG;
    }
    uint8_t *ring = memory_new(2 * (size_t)length);
    int result = vhd_file_read(image->file, offset, ring, length);
    if (result == 0)
        return vhdx_log_plan(ring, length, &header->log, file_bytes, plan, why);
    free(ring);
    return result;
}

static int write_change(struct vhd_file *file, const struct vhdx_log_change *change)
{
    uint8_t sector[VHDX_LOG_SECTOR_BYTES];
    if (change->data == NULL)
        return vhd_file_zero(file, change->offset, change->length);
    vhdx_log_change_bytes(change, sector);
    return vhd_file_write(file, change->offset, sector, sizeof(sector));
}

// Can be cut off anywhere and begun again: the log stays valid until its changes are durable.
static int replay(struct vhd_image *image, const struct vhdx_log_plan *plan)
{
    int result = vhd_file_resize(image->file, plan->file_bytes);
    for (size_t i = 0; result == 0 && i < plan->change_count; i++)
        result = write_change(image->file, &plan->changes[i]);
    if (result == 0 && !SABOTAGE(image_log_dropped_early))
        result = vhd_file_flush(image->file);
    if (result < 0)
        return result;
    image->vhdx.header.log = (struct vhdx_guid){{0}};
    return vhdx_header_write(image);
}

int vhdx_header_open(struct vhd_image *image, struct text *why)
{
    struct vhdx_log_plan plan;
    int result = find_header(image, why);
    if (result < 0 || vhdx_guid_is_zero(&image->vhdx.header.log))
        return result;
    result = read_log(image, &plan, why);
    if (result < 0)
        return result;
    image->has_log = plan.change_count > 0;
    if (image->file->is_read_only) {
        image->file = replayed_file_new(image->file, &plan);
        return 0;
    }
    result = replay(image, &plan);
    vhdx_log_plan_deinit(&plan);
    return result;
}
