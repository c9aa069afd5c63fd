// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/storage/vmdk/stream.h"

#include <sys/param.h>
#include <zlib.h>

#include "base/cleanup.h"
#include "base/error.h"
#include "base/memory.h"
#include "base/text.h"
#include "hypervisor/storage/vmdk/format.h"

enum {
    SECTOR = VMDK_SECTOR_BYTES,
    GRAIN_BYTES = VMDK_STREAM_GRAIN_BYTES,
    GRAINS = VMDK_HOSTED_TABLE_ENTRIES,
    SPAN_BYTES = GRAINS * GRAIN_BYTES, // of one table
    PACKED_BYTES_MAX = 2 * GRAIN_BYTES,
    TABLES_MAX = 1 << 22, // 128 TiB
};

// The guest's disk, of which only the ranges of runs can be read.
struct view {
    struct vhd_file disk; // first
    struct vhd_file *file;
    le32_t directory[];
};

// --- grains --------------------------------------------------------------------------------------

// `buffer` gets the grain, and has room for its compressed form behind that.
static int inflate_grain(const struct view *view, uint64_t index, uint8_t *buffer)
{
    struct vmdk_marker_disk marker = {0};
    le32_t entry = {0};
    uint64_t table = (uint64_t)le32_get(view->directory[index / GRAINS]) * SECTOR;
    int result =
        vhd_file_read(view->file, table + index % GRAINS * sizeof(entry), &entry, sizeof(entry));
    uint64_t at = (uint64_t)le32_get(entry) * SECTOR;
    if (result == 0)
        result = vhd_file_read(view->file, at, &marker, VMDK_GRAIN_HEAD_BYTES);
    uLongf packed = le32_get(marker.bytes), plain = GRAIN_BYTES;
    if (result == 0 && (le64_get(marker.sector) != index * (GRAIN_BYTES / SECTOR) || packed == 0 ||
                        packed > PACKED_BYTES_MAX))
        return -ERROR_IMAGE_COMPRESSION;
    if (result == 0)
        result =
            vhd_file_read(view->file, at + VMDK_GRAIN_HEAD_BYTES, buffer + GRAIN_BYTES, packed);
    if (result < 0)
        return result;
    // Some writers end the last grain with the disk.
    bool is_whole = uncompress(buffer, &plain, buffer + GRAIN_BYTES, packed) == Z_OK &&
                    plain >= MIN(view->disk.size_bytes - index * GRAIN_BYTES, GRAIN_BYTES);
    return is_whole ? 0 : -ERROR_IMAGE_COMPRESSION;
}

static int read_disk(struct vhd_file *disk, uint64_t offset, void *to, size_t length)
{
    CLEANUP_FREE uint8_t *buffer = memory_resize(NULL, GRAIN_BYTES + PACKED_BYTES_MAX, 1);
    for (uint64_t end = offset + length, part; offset < end; offset += part) {
        int result = inflate_grain((const struct view *)disk, offset / GRAIN_BYTES, buffer);
        if (result < 0)
            return result;
        part = MIN(end - offset, GRAIN_BYTES - offset % GRAIN_BYTES);
        to = mempcpy(to, buffer + offset % GRAIN_BYTES, part);
    }
    return 0;
}

// --- metadata ------------------------------------------------------------------------------------

static bool read_footer(struct vhd_file *file, struct vmdk_hosted_disk *header)
{
    struct {
        struct vmdk_marker_disk marker;
        uint8_t padding[SECTOR - sizeof(struct vmdk_marker_disk)];
        struct vmdk_hosted_disk footer;
        uint8_t end[SECTOR];
    } tail;
    if (file->size_bytes < sizeof(tail) ||
        vhd_file_read(file, file->size_bytes - sizeof(tail), &tail, sizeof(tail)) < 0 ||
        le32_get(tail.marker.type) != VMDK_MARKER_FOOTER ||
        !memory_is_zero(tail.end, sizeof(tail.marker)) ||
        le64_get(tail.footer.capacity) != le64_get(header->capacity))
        return false;
    *header = tail.footer;
    return true;
}

static bool read_header(struct vhd_file *file, struct vmdk_hosted_disk *header)
{
    if (vhd_file_read(file, 0, header, sizeof(*header)) < 0 ||
        (le64_get(header->directory) == VMDK_DIRECTORY_AT_END && !read_footer(file, header)))
        return false;
    uint64_t capacity = le64_get(header->capacity), directory = le64_get(header->directory);
    return le32_get(header->magic) == VMDK_HOSTED_MAGIC &&
           le32_get(header->version) <= VMDK_STREAM_VERSION &&
           (le32_get(header->flags) & VMDK_HOSTED_NEEDED_BITS) ==
               (VMDK_HOSTED_IS_COMPRESSED | VMDK_HOSTED_HAS_MARKERS) &&
           le16_get(header->compression) == VMDK_HOSTED_DEFLATE &&
           memcmp(header->line_ends, VMDK_HOSTED_LINE_ENDS, sizeof(header->line_ends)) == 0 &&
           le64_get(header->grain) == GRAIN_BYTES / SECTOR &&
           le32_get(header->table_entries) == GRAINS && capacity > 0 &&
           capacity <= (uint64_t)TABLES_MAX * (SPAN_BYTES / SECTOR) && directory > 0 &&
           directory < file->size_bytes / SECTOR;
}

static bool add_table(struct view *view, uint64_t index, struct vmdk_image *image)
{
    le32_t table[GRAINS];
    uint64_t offset = index * SPAN_BYTES;
    TEXT(ignored, 1); // the caller reports the failure
    if (vhd_file_read(view->file, (uint64_t)le32_get(view->directory[index]) * SECTOR, table,
                      sizeof(table)) < 0)
        return false;
    for (size_t i = 0; i < GRAINS && offset < image->bytes; i++, offset += GRAIN_BYTES) {
        uint64_t sector = le32_get(table[i]);
        struct vmdk_run run = {offset, MIN(image->bytes - offset, GRAIN_BYTES), &view->disk,
                               offset};
        if (sector != 0 &&
            (sector == VMDK_ENTRY_ZERO || sector * SECTOR >= view->file->size_bytes ||
             !vmdk_image_add_run(image, run, &ignored)))
            return false;
    }
    return true;
}

bool vmdk_stream_load(struct vhd_file *file, struct vmdk_chain *chain)
{
    static const struct vhd_file_operations operations = {.read = read_disk};
    struct vmdk_hosted_disk header;
    if (!read_header(file, &header))
        return false;
    uint64_t bytes = le64_get(header.capacity) * SECTOR, count = howmany(bytes, SPAN_BYTES);
    struct view *view = memory_new(sizeof(*view) + count * sizeof(le32_t));
    view->file = file;
    view->disk =
        (struct vhd_file){.operations = &operations, .size_bytes = bytes, .is_read_only = true};
    text_copy(view->disk.name, sizeof(view->disk.name), file->name);
    *chain = (struct vmdk_chain){.release = free, .owner = view};
    struct vmdk_image *image = vmdk_chain_add_parent(chain, file->name, 0, 0);
    vmdk_image_add_extent(
        image, (struct vmdk_extent){.file = &view->disk, .bytes = bytes, .is_flat = true});
    bool is_sound = vhd_file_read(file, le64_get(header.directory) * SECTOR, view->directory,
                                  count * sizeof(le32_t)) == 0;
    // This bounds time and memory by the size of the file, even if all entries name one table.
    uint64_t tables_left = file->size_bytes / (GRAINS * sizeof(le32_t));
    for (uint64_t i = 0; i < count && is_sound; i++)
        is_sound =
            le32_get(view->directory[i]) == 0 || (tables_left-- > 0 && add_table(view, i, image));
    image->is_loaded = true;
    if (!is_sound)
        vmdk_chain_close(chain);
    return is_sound;
}
