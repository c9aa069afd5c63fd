// SPDX-License-Identifier: Apache-2.0
// Order in the file: headers, log, metadata, block table, blocks.
#include <errno.h>
#include <string.h>

#include "base/cleanup.h"
#include "base/memory.h"
#include "vhd/edit/create_private.h"
#include "vhd/format/parent_path.h"
#include "vhd/format/vhdx_locator.h"
#include "vhd/image_private.h"
#include "vhd/vhdx_header.h"
#include "vhd/vhdx_items.h"

enum {
    LOG_OFFSET = 1 << 20,
    LOG_BYTES = 1 << 20,
    METADATA_OFFSET = 2 << 20,
    METADATA_BYTES = 1 << 20,
    TABLE_OFFSET = 3 << 20,
    TABLE_PART_ENTRIES = 8192,
};

// --- headers ---------------------------------------------------------------------------------

static int write_identifier(struct vhd_file *file)
{
    uint8_t identifier[520] = "vhdxfile";
    vhd_path_to_utf16("lunfs", false, false, identifier + 8, sizeof(identifier) - 8);
    return vhd_file_write(file, 0, identifier, sizeof(identifier));
}

static int write_headers(struct vhd_file *file)
{
    struct vhdx_header_disk header = {
        .signature = "head",
        .file_write = vhdx_guid_new(),
        .data_write = vhdx_guid_new(),
        .version = le16_make(1),
        .log_length = le32_make(LOG_BYTES),
        .log_offset = le64_make(LOG_OFFSET),
    };
    int result = 0;
    for (unsigned i = 0; i < 2 && result == 0; i++) {
        header.sequence = le64_make(i + 1);
        vhdx_header_seal(&header);
        result = vhd_file_write(file, VHDX_HEADER_OFFSET + (uint64_t)i * VHDX_TABLE_BYTES, &header,
                                sizeof(header));
    }
    return result;
}

int vhdx_regions_write(struct vhd_file *file, const struct vhdx_regions *regions, unsigned index)
{
    CLEANUP_FREE struct vhdx_region_table_disk *table = memory_new(VHDX_TABLE_BYTES);
    memcpy(table->signature, "regi", 4);
    table->count = le32_make(2);
    table->entries[0] = (struct vhdx_region_disk){
        .type = vhdx_region_table,
        .offset = le64_make(regions->table_offset),
        .length = le32_make((uint32_t)regions->table_bytes),
        .is_required = le32_make(1),
    };
    table->entries[1] = (struct vhdx_region_disk){
        .type = vhdx_region_metadata,
        .offset = le64_make(regions->metadata_offset),
        .length = le32_make((uint32_t)regions->metadata_bytes),
        .is_required = le32_make(1),
    };
    vhdx_region_table_seal(table);
    return vhd_file_write(file, VHDX_REGIONS_OFFSET + (uint64_t)index * VHDX_TABLE_BYTES, table,
                          VHDX_TABLE_BYTES);
}

// --- metadata --------------------------------------------------------------------------------

struct metadata_writer {
    struct vhdx_metadata_table_disk *table;
    uint8_t *items; // behind the table
    uint32_t used;
};

static void add_item(struct metadata_writer *writer, const struct vhdx_guid *type,
                     const void *bytes, uint32_t length, uint32_t flags)
{
    unsigned index = le16_get(writer->table->count);
    writer->table->entries[index] = (struct vhdx_item_disk){
        .type = *type,
        .offset = le32_make(VHDX_TABLE_BYTES + writer->used),
        .length = le32_make(length),
        .flags = le32_make(flags | VHDX_ITEM_IS_REQUIRED),
    };
    writer->table->count = le16_make((uint16_t)(index + 1));
    memcpy(writer->items + writer->used, bytes, length);
    writer->used += (uint32_t)vhd_round_up(length, 8);
}

static int add_parent(struct metadata_writer *writer, const struct vhd_create_request *request)
{
    static const struct vhdx_guid none;
    CLEANUP_FREE uint8_t *item = memory_new(VHDX_TABLE_BYTES / 2);
    uint32_t length =
        vhdx_locator_encode(&request->link.parent->vhdx.header.data_write, &none,
                            request->link.path, request->link.absolute, item, VHDX_TABLE_BYTES / 2);
    if (length == 0)
        return -ENAMETOOLONG;
    // Last in the region: another parent may need more room one day.
    add_item(writer, &vhdx_item_parent, item, length, 0);
    return 0;
}

static void add_disk(struct metadata_writer *writer, const struct vhd_create_request *request)
{
    uint32_t flags = (request->kind == VHD_FIXED ? VHDX_FILE_LEAVE_ALLOCATED : 0) |
                     (request->link.parent != NULL ? VHDX_FILE_HAS_PARENT : 0);
    le32_t file[2] = {le32_make(request->block_bytes), le32_make(flags)};
    le64_t size = le64_make(request->size_bytes);
    le32_t logical = le32_make(request->sector_bytes);
    le32_t physical = le32_make(request->physical_sector_bytes);
    struct vhdx_guid disk_id =
        request->original != NULL ? request->original->vhdx.metadata.disk_id : vhdx_guid_new();
    add_item(writer, &vhdx_item_file, file, sizeof(file), 0);
    add_item(writer, &vhdx_item_size, &size, sizeof(size), VHDX_ITEM_IS_DISK);
    add_item(writer, &vhdx_item_disk_id, &disk_id, sizeof(disk_id), VHDX_ITEM_IS_DISK);
    add_item(writer, &vhdx_item_logical_sector, &logical, sizeof(logical), VHDX_ITEM_IS_DISK);
    add_item(writer, &vhdx_item_physical_sector, &physical, sizeof(physical), VHDX_ITEM_IS_DISK);
}

static int write_metadata(struct vhd_file *file, const struct vhd_create_request *request)
{
    CLEANUP_FREE uint8_t *region = memory_new(2 * VHDX_TABLE_BYTES);
    struct metadata_writer writer = {.table = (void *)region, .items = region + VHDX_TABLE_BYTES};
    memcpy(writer.table->signature, "metadata", 8);
    add_disk(&writer, request);
    int result = request->link.parent != NULL ? add_parent(&writer, request) : 0;
    return result < 0 ? result
                      : vhd_file_write(file, METADATA_OFFSET, region, 2 * VHDX_TABLE_BYTES);
}

// --- blocks ----------------------------------------------------------------------------------

// Of a fixed disk all blocks are there, one behind the other.
static int write_table(struct vhd_file *file, const struct vhd_create_request *request,
                       uint64_t block_count, uint64_t ratio, uint64_t blocks_offset)
{
    uint64_t entry_count = vhdx_table_entries(block_count, ratio, false);
    CLEANUP_FREE le64_t *entries = memory_new(TABLE_PART_ENTRIES * sizeof(*entries));
    int result = 0;
    for (uint64_t first = 0; result == 0 && first < entry_count; first += TABLE_PART_ENTRIES) {
        uint64_t count = entry_count - first;
        if (count > TABLE_PART_ENTRIES)
            count = TABLE_PART_ENTRIES;
        for (uint64_t i = 0; i < count; i++) {
            uint64_t index = first + i, block = index - index / (ratio + 1);
            bool is_payload = index % (ratio + 1) != ratio;
            uint64_t offset = blocks_offset + block * request->block_bytes;
            entries[i] = le64_make(is_payload ? offset | VHDX_BLOCK_WHOLE : 0);
        }
        result = vhd_file_write(file, TABLE_OFFSET + first * 8, entries, count * 8);
    }
    return result;
}

int vhd_create_vhdx(struct vhd_file *file, const struct vhd_create_request *request)
{
    uint64_t count = (request->size_bytes + request->block_bytes - 1) / request->block_bytes;
    uint64_t ratio = vhdx_chunk_ratio(request->sector_bytes, request->block_bytes);
    uint64_t entries = vhdx_table_entries(count, ratio, request->link.parent != NULL);
    struct vhdx_regions regions = {
        .table_offset = TABLE_OFFSET,
        .table_bytes = vhd_round_up(entries * 8, VHDX_ALIGNMENT),
        .metadata_offset = METADATA_OFFSET,
        .metadata_bytes = METADATA_BYTES,
    };
    uint64_t end = regions.table_offset + regions.table_bytes;
    uint64_t blocks_bytes = request->kind == VHD_FIXED ? count * request->block_bytes : 0;
    int result = vhd_file_resize(file, end + blocks_bytes);
    if (result == 0)
        result = write_identifier(file);
    if (result == 0)
        result = write_headers(file);
    for (unsigned i = 0; i < 2 && result == 0; i++)
        result = vhdx_regions_write(file, &regions, i);
    if (result == 0)
        result = write_metadata(file, request);
    if (result == 0 && request->original != NULL)
        result = vhdx_items_copy(request->original, file, &regions);
    if (result == 0 && request->kind == VHD_FIXED)
        result = write_table(file, request, count, ratio, end);
    return result;
}
