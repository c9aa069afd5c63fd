// SPDX-License-Identifier: Apache-2.0
#include "vhd/batmap.h"

#include <string.h>

#include "base/cleanup.h"
#include "base/memory.h"
#include "vhd/image_private.h"

enum {
    MAP_BYTES_MAX = 1 << 20,         // the largest disk needs 128 KiB
    VERSION_SIGNED_SUM = 0x00010001, // its checksum adds signed bytes
};

struct batmap_header_disk {
    char cookie[8];      //  0  "tdbatmap"
    be64_t map_offset;   //  8
    be32_t sector_count; // 16  of the map
    be32_t version;      // 20
    be32_t checksum;     // 24  the complement of the sum of the map's bytes
    uint8_t rest[484];   // 28
};
static_assert(sizeof(struct batmap_header_disk) == VHD_SECTOR_BYTES, "a sector");

void vhd_batmap_open(struct vhd_image *image)
{
    const struct vhd_header_disk *table = &image->vhd.header;
    struct batmap_header_disk header;
    uint64_t offset = be64_get(table->table_offset) +
                      vhd_round_up((uint64_t)be32_get(table->table_count) * 4, VHD_SECTOR_BYTES);
    image->vhd.batmap = (struct vhd_batmap){0};
    if (!vhd_footer_is_xen(&image->vhd.footer) ||
        vhd_file_read(image->file, offset, &header, sizeof(header)) < 0 ||
        memcmp(header.cookie, "tdbatmap", sizeof(header.cookie)) != 0)
        return;
    uint64_t map_offset = be64_get(header.map_offset);
    uint64_t map_bytes = (uint64_t)be32_get(header.sector_count) * VHD_SECTOR_BYTES;
    if (map_bytes == 0 || map_bytes > MAP_BYTES_MAX || map_offset < offset + sizeof(header) ||
        map_offset > image->file->size_bytes || map_bytes > image->file->size_bytes - map_offset)
        return;
    image->vhd.batmap = (struct vhd_batmap){offset, map_offset, map_bytes};
    if (map_offset + map_bytes > image->end)
        image->end = map_offset + map_bytes;
}

static int write_checksum(struct vhd_image *image)
{
    const struct vhd_batmap *batmap = &image->vhd.batmap;
    CLEANUP_FREE uint8_t *map = memory_new(batmap->map_bytes);
    struct batmap_header_disk header;
    int result = vhd_file_read(image->file, batmap->header_offset, &header, sizeof(header));
    if (result == 0)
        result = vhd_file_read(image->file, batmap->map_offset, map, batmap->map_bytes);
    if (result < 0)
        return result;
    bool is_signed = be32_get(header.version) == VERSION_SIGNED_SUM;
    uint32_t sum = 0;
    for (uint64_t i = 0; i < batmap->map_bytes; i++)
        sum += is_signed && map[i] >= 0x80 ? map[i] - 0x100U : map[i];
    header.checksum = be32_make(~sum);
    return vhd_file_write(image->file, batmap->header_offset, &header, sizeof(header));
}

int vhd_batmap_clear(struct vhd_image *image, uint64_t block)
{
    const struct vhd_batmap *batmap = &image->vhd.batmap;
    uint8_t byte, bit = 0x80 >> block % 8;
    if (block / 8 >= batmap->map_bytes)
        return 0;
    int result = vhd_file_read(image->file, batmap->map_offset + block / 8, &byte, 1);
    if (result < 0 || (byte & bit) == 0)
        return result;
    byte ^= bit;
    result = vhd_file_write(image->file, batmap->map_offset + block / 8, &byte, 1);
    return result < 0 ? result : write_checksum(image);
}

bool vhd_batmap_fits(const struct vhd_image *image, uint64_t size_bytes)
{
    uint64_t block_bytes = vhd_image_block_bytes(image), count = size_bytes / block_bytes;
    return size_bytes % block_bytes == 0 && count <= be32_get(image->vhd.header.table_count) &&
           count <= image->vhd.batmap.map_bytes * 8;
}
