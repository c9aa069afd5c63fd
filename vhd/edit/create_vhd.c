// SPDX-License-Identifier: Apache-2.0
#include <errno.h>
#include <string.h>

#include "base/cleanup.h"
#include "base/memory.h"
#include "vhd/edit/create_private.h"
#include "vhd/format/parent_path.h"
#include "vhd/image_private.h"
#include "vhd/image_uuid.h"

enum { TABLE_PART_BYTES = 64 << 10 };

// Readers know by the creator whether the geometry or current_size is the disk's size
// (vhd_format.h). We go by current_size, as Hyper-V does, so this has to be its name.
static void init_footer(struct vhd_footer_disk *footer, const struct vhd_create_request *request,
                        enum vhd_disk_type type, uint32_t time_s)
{
    *footer = (struct vhd_footer_disk){
        .cookie = "conectix",
        .features = be32_make(VHD_FEATURE_RESERVED),
        .version = be32_make(VHD_VERSION),
        .data_offset = be64_make(type == VHD_TYPE_FIXED ? VHD_NO_HEADER : VHD_HEADER_OFFSET),
        .time_s = be32_make(time_s),
        .creator = "win ",
        .creator_version = be32_make(0x00060003),
        .creator_system = "Wi2k",
        .original_size = be64_make(request->size_bytes),
        .disk_type = be32_make(type),
    };
    vhd_footer_set_size(footer, request->size_bytes);
    vhd_uuid_new(footer->uuid);
    vhd_footer_seal(footer);
}

// What stands before the block table: relative path, absolute path.
static int write_locator(struct vhd_file *file, struct vhd_header_disk *header, unsigned index,
                         const char *path, uint64_t locators_offset)
{
    static const char platforms[][5] = {"W2ru", "W2ku"};
    uint8_t units[VHD_NEW_LOCATOR_BYTES] = {0};
    uint64_t offset = locators_offset + index * sizeof(units);
    size_t length = vhd_path_to_utf16(path, true, false, units, sizeof(units));
    if (length == 0)
        return -ENAMETOOLONG;
    header->locators[index] = (struct vhd_locator_disk){
        .data_space = be32_make(sizeof(units)),
        .data_length = be32_make((uint32_t)length),
        .data_offset = be64_make(offset),
    };
    memcpy(header->locators[index].platform, platforms[index], 4);
    return vhd_file_write(file, offset, units, sizeof(units));
}

int vhd_header_set_parent(struct vhd_file *file, struct vhd_header_disk *header,
                          const struct vhd_link *link, uint64_t locators_offset)
{
    const char *path = link->path, *slash = strrchr(path, '/');
    memset(header->parent_name, 0, sizeof(header->parent_name));
    memset(header->locators, 0, sizeof(header->locators));
    if (vhd_path_to_utf16(slash == NULL ? path : slash + 1, false, true, header->parent_name,
                          sizeof(header->parent_name) - 2) == 0)
        return -ENAMETOOLONG;
    memcpy(header->parent_uuid, link->parent->vhd.footer.uuid, 16);
    header->parent_time_s = be32_make((uint32_t)(link->parent->file->modified_s - VHD_EPOCH_S));
    int result = write_locator(file, header, 0, path, locators_offset);
    if (result == 0 && link->absolute != NULL)
        result = write_locator(file, header, 1, link->absolute, locators_offset);
    vhd_header_seal(header);
    return result;
}

static int write_table(struct vhd_file *file, uint64_t bytes)
{
    CLEANUP_FREE uint8_t *unused = memory_new(TABLE_PART_BYTES);
    int result = 0;
    memset(unused, 0xff, TABLE_PART_BYTES);
    for (uint64_t done = 0; result == 0 && done < bytes; done += TABLE_PART_BYTES)
        result = vhd_file_write(file, VHD_TABLE_OFFSET + done, unused,
                                bytes - done < TABLE_PART_BYTES ? bytes - done : TABLE_PART_BYTES);
    return result;
}

static int write_blocks(struct vhd_file *file, const struct vhd_create_request *request,
                        const struct vhd_footer_disk *footer)
{
    uint64_t count = (request->size_bytes + request->block_bytes - 1) / request->block_bytes;
    uint64_t table_bytes = vhd_round_up(count * 4, VHD_SECTOR_BYTES);
    struct vhd_header_disk header = {
        .cookie = "cxsparse",
        .data_offset = be64_make(UINT64_MAX),
        .table_offset = be64_make(VHD_TABLE_OFFSET),
        .version = be32_make(VHD_VERSION),
        .table_count = be32_make((uint32_t)count),
        .block_size = be32_make(request->block_bytes),
    };
    vhd_header_seal(&header);
    int result = vhd_file_write(file, 0, footer, sizeof(*footer));
    if (result == 0 && request->link.parent != NULL)
        result = vhd_header_set_parent(file, &header, &request->link,
                                       VHD_HEADER_OFFSET + sizeof(header));
    if (result == 0)
        result = vhd_file_write(file, VHD_HEADER_OFFSET, &header, sizeof(header));
    if (result == 0)
        result = write_table(file, table_bytes);
    return result < 0
               ? result
               : vhd_file_write(file, VHD_TABLE_OFFSET + table_bytes, footer, sizeof(*footer));
}

int vhd_create_vhd(struct vhd_file *file, const struct vhd_create_request *request)
{
    static const enum vhd_disk_type types[] = {
        [VHD_FIXED] = VHD_TYPE_FIXED,
        [VHD_DYNAMIC] = VHD_TYPE_DYNAMIC,
        [VHD_DIFFERENCING] = VHD_TYPE_DIFFERENCING,
    };
    struct vhd_footer_disk footer;
    int64_t now_s = file->modified_s - VHD_EPOCH_S; // the file has just been made
    init_footer(&footer, request, types[request->kind], (uint32_t)now_s);
    if (request->kind == VHD_FIXED)
        return vhd_file_write(file, request->size_bytes, &footer, sizeof(footer));
    return write_blocks(file, request, &footer);
}
