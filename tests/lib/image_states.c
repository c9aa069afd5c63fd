// SPDX-License-Identifier: Apache-2.0
#include "tests/lib/image_states.h"

#include <stdlib.h>
#include <string.h>

#include "base/check.h"
#include "base/memory.h"
#include "vhd/format/vhdx_log_format.h"
#include "vhd/image_private.h"
#include "vhd/vhdx_header.h"

enum { SECTOR = VHDX_LOG_SECTOR_BYTES };

// --- mixed blocks ----------------------------------------------------------------------------

static void must(int result)
{
    CHECK(result == 0);
}

// Where the block's bitmap stands. A VHDX gets a block of bitmaps for it if there is none.
static uint64_t bitmap_offset(struct vhd_image *image, uint64_t block)
{
    uint64_t block_bytes = vhd_image_block_bytes(image);
    uint64_t data_offset = vhd_map_data_offset(&image->map, block);
    if (image->format == VHD_FORMAT_VHD)
        return data_offset - vhd_bitmap_bytes((uint32_t)block_bytes);
    uint64_t ratio = image->vhdx.chunk_ratio, table = image->vhdx.regions.table_offset;
    uint64_t place = table + vhdx_bitmap_index(block, ratio) * 8;
    le64_t entry;
    must(vhd_file_read(image->file, place, &entry, sizeof(entry)));
    if (le64_get(entry) == 0) {
        entry = le64_make(image->end | VHDX_BLOCK_WHOLE);
        must(vhd_file_resize(image->file, image->end + VHDX_ALIGNMENT));
        image->end += VHDX_ALIGNMENT;
        must(vhd_file_write(image->file, place, &entry, sizeof(entry)));
    }
    return VHDX_BLOCK_OFFSET(le64_get(entry)) +
           block % ratio * (block_bytes / image->sector_bytes / 8);
}

void image_make_mixed(struct vhd_image *image, uint64_t block, struct random *random, uint8_t *lost)
{
    uint64_t block_bytes = vhd_image_block_bytes(image),
             sectors = block_bytes / image->sector_bytes;
    uint64_t data_offset = vhd_map_data_offset(&image->map, block);
    uint64_t offset = bitmap_offset(image, block);
    uint8_t *bits = memory_new(sectors / 8 + 1), *garbage = memory_new(image->sector_bytes);
    bool is_vhd = image->format == VHD_FORMAT_VHD, is_here = false;
    CHECK(vhd_map_state(&image->map, block) == VHD_BLOCK_WHOLE && !vhd_image_has_pending(image));
    memset(garbage, 0xee, image->sector_bytes);
    memset(lost, 0, block_bytes / 512);
    for (uint64_t i = 0; i < sectors; i++) {
        if (i % 4 == 0)
            is_here = random_below(random, 2) == 0;
        if (is_here) {
            bits[i / 8] |= (uint8_t)(is_vhd ? 0x80 >> i % 8 : 1 << i % 8);
            continue;
        }
        memset(lost + i * image->sector_bytes / 512, 1, image->sector_bytes / 512);
        must(vhd_file_write(image->file, data_offset + i * image->sector_bytes, garbage,
                            image->sector_bytes));
    }
    must(vhd_file_write(image->file, offset, bits, (sectors + 7) / 8));
    if (!is_vhd) {
        struct vhd_entry entry = image->layout->entry(image, block, VHD_BLOCK_MIXED, data_offset);
        must(vhd_file_write(image->file, entry.offset, entry.bytes, entry.length));
    }
    must(vhd_file_flush(image->file));
    free(bits);
    free(garbage);
}

// --- logs ------------------------------------------------------------------------------------

struct log_writer {
    struct vhd_file *file;
    struct vhdx_header_disk header;
    uint32_t tail, head; // in the log
    uint64_t sequence;
};

static void put_data(uint8_t *entry, uint32_t index, uint32_t data_at, uint64_t sequence,
                     uint64_t offset, const uint8_t *sector)
{
    struct vhdx_log_descriptor_disk *descriptor =
        (struct vhdx_log_descriptor_disk *)(entry + sizeof(struct vhdx_log_entry_disk)) + index;
    struct vhdx_log_data_disk *data = (void *)(entry + data_at);
    *descriptor = (struct vhdx_log_descriptor_disk){
        .signature = "desc", .offset = le64_make(offset), .sequence = le64_make(sequence)};
    memcpy(&descriptor->leading, sector, 8);
    memcpy(&descriptor->trailing, sector + 4092, 4);
    *data = (struct vhdx_log_data_disk){
        .signature = "data",
        .sequence_high = le32_make((uint32_t)(sequence >> 32)),
        .sequence_low = le32_make((uint32_t)sequence),
    };
    memcpy(data->data, sector + 8, sizeof(data->data));
}

static void write_around(const struct log_writer *writer, const uint8_t *entry, uint32_t length)
{
    uint32_t log_length = le32_get(writer->header.log_length);
    uint64_t log_offset = le64_get(writer->header.log_offset);
    uint32_t first = log_length - writer->head < length ? log_length - writer->head : length;
    must(vhd_file_write(writer->file, log_offset + writer->head, entry, first));
    must(vhd_file_write(writer->file, log_offset, entry + first, length - first));
}

// Logs the 4 KiB at `offset`, behind a decoy that a later entry has to replace.
static void log_sector(struct log_writer *writer, uint64_t offset, bool is_decoy)
{
    uint32_t length = 2 * SECTOR, log_length = le32_get(writer->header.log_length);
    uint8_t *entry = memory_new(length), sector[SECTOR];
    must(vhd_file_read(writer->file, offset, sector, SECTOR));
    if (is_decoy)
        memset(sector, 0x55, sizeof(sector));
    *(struct vhdx_log_entry_disk *)entry = (struct vhdx_log_entry_disk){
        .signature = "loge",
        .length = le32_make(length),
        .tail = le32_make(writer->tail),
        .sequence = le64_make(writer->sequence),
        .descriptor_count = le32_make(1),
        .log = writer->header.log,
        .flushed_bytes = le64_make(writer->file->size_bytes),
        .last_bytes = le64_make(writer->file->size_bytes),
    };
    put_data(entry, 0, SECTOR, writer->sequence, offset, sector);
    vhdx_log_entry_seal(entry);
    write_around(writer, entry, length);
    writer->head = (writer->head + length) % log_length;
    writer->sequence++;
    free(entry);
}

static void write_headers(struct log_writer *writer)
{
    for (unsigned i = 0; i < 2; i++) {
        writer->header.sequence = le64_make(le64_get(writer->header.sequence) + 1);
        vhdx_header_seal(&writer->header);
        must(vhd_file_write(writer->file, VHDX_HEADER_OFFSET + (uint64_t)i * VHDX_TABLE_BYTES,
                            &writer->header, sizeof(writer->header)));
    }
}

void image_make_log(struct vhd_file *file, unsigned entry_count, struct random *random)
{
    struct log_writer writer = {.file = file, .sequence = 1 + random_below(random, 1000)};
    struct vhdx_regions regions;
    uint8_t *table = memory_new(VHDX_TABLE_BYTES), garbage[SECTOR];
    uint64_t offsets[2];
    must(vhd_file_read(file, VHDX_HEADER_OFFSET, &writer.header, sizeof(writer.header)));
    must(vhd_file_read(file, VHDX_REGIONS_OFFSET, table, VHDX_TABLE_BYTES));
    must(vhdx_region_table_decode(table, file->size_bytes, &regions, NULL));
    free(table);
    offsets[0] = regions.table_offset;
    offsets[1] = regions.metadata_offset;
    writer.header.log = vhdx_guid_new();
    writer.head = writer.tail =
        (uint32_t)random_below(random, le32_get(writer.header.log_length) / SECTOR) * SECTOR;
    CHECK(entry_count >= 4);
    for (unsigned i = 0; i < entry_count; i++)
        log_sector(&writer, offsets[i % 2], i + 2 < entry_count);
    write_headers(&writer);
    memset(garbage, 0xaa, sizeof(garbage));
    for (unsigned i = 0; i < 2; i++)
        must(vhd_file_write(file, offsets[i], garbage, sizeof(garbage)));
    must(vhd_file_flush(file));
}
