// SPDX-License-Identifier: Apache-2.0
#include "vhd/format/vhd_format.h"

#include <string.h>

#include "base/error.h"

// --- checksums -------------------------------------------------------------------------------

uint32_t vhd_checksum(const void *bytes, size_t length, size_t checksum)
{
    const uint8_t *p = bytes;
    uint32_t sum = 0;
    for (size_t i = 0; i < length; i++)
        if (i < checksum || i >= checksum + 4)
            sum += p[i];
    return ~sum;
}

static uint32_t footer_checksum(const struct vhd_footer_disk *footer)
{
    return vhd_checksum(footer, sizeof(*footer), offsetof(struct vhd_footer_disk, checksum));
}

static uint32_t header_checksum(const struct vhd_header_disk *header)
{
    return vhd_checksum(header, sizeof(*header), offsetof(struct vhd_header_disk, checksum));
}

void vhd_footer_seal(struct vhd_footer_disk *footer)
{
    footer->checksum = be32_make(footer_checksum(footer));
}

void vhd_header_seal(struct vhd_header_disk *header)
{
    header->checksum = be32_make(header_checksum(header));
}

// --- size ------------------------------------------------------------------------------------

struct geometry {
    uint32_t cylinders, heads, sectors;
};
static const struct geometry geometry_max = {65535, 16, 255};

static uint64_t geometry_sectors(const struct geometry *g)
{
    return (uint64_t)g->cylinders * g->heads * g->sectors;
}

// The specification's appendix "CHS calculation".
static struct geometry geometry_for(uint64_t sectors)
{
    struct geometry g = {.heads = 16, .sectors = 255};
    if (sectors > geometry_sectors(&geometry_max))
        sectors = geometry_sectors(&geometry_max);
    if (sectors < (uint64_t)65535 * 16 * 63) {
        g.sectors = 17;
        uint64_t tracks = sectors / 17;
        g.heads = (uint32_t)(tracks + 1023) / 1024;
        if (g.heads < 4)
            g.heads = 4;
        if (tracks >= (uint64_t)g.heads * 1024 || g.heads > 16) {
            g.heads = 16;
            g.sectors = 31;
        }
        if (sectors / g.sectors >= (uint64_t)g.heads * 1024) {
            g.heads = 16;
            g.sectors = 63;
        }
    }
    g.cylinders = (uint32_t)(sectors / g.sectors / g.heads);
    return g;
}

// QEMU asks for the size by geometry unless it is told otherwise, and then writes 'qemu'.
static bool goes_by_geometry(const char creator[4])
{
    return memcmp(creator, "vpc ", 4) == 0 || memcmp(creator, "qemu", 4) == 0;
}

uint64_t vhd_footer_size_bytes(const struct vhd_footer_disk *footer)
{
    uint64_t current = be64_get(footer->current_size);
    struct geometry g = {be16_get(footer->cylinders), footer->heads, footer->sectors};
    uint64_t sectors = geometry_sectors(&g);
    // The largest geometry only says that the disk is at least so large.
    if (!goes_by_geometry(footer->creator) || sectors == 0 ||
        sectors >= geometry_sectors(&geometry_max))
        return current / VHD_SECTOR_BYTES * VHD_SECTOR_BYTES;
    return sectors * VHD_SECTOR_BYTES;
}

void vhd_footer_set_size(struct vhd_footer_disk *footer, uint64_t size_bytes)
{
    struct geometry g = geometry_for(size_bytes / VHD_SECTOR_BYTES);
    footer->current_size = be64_make(size_bytes);
    footer->cylinders = be16_make((uint16_t)g.cylinders);
    footer->heads = (uint8_t)g.heads;
    footer->sectors = (uint8_t)g.sectors;
}

uint32_t vhd_bitmap_bytes(uint32_t block_bytes)
{
    uint32_t bytes = block_bytes / VHD_SECTOR_BYTES / 8;
    return (bytes + VHD_SECTOR_BYTES - 1) / VHD_SECTOR_BYTES * VHD_SECTOR_BYTES;
}

// --- verifying -------------------------------------------------------------------------------

bool vhd_footer_has_cookie(const struct vhd_footer_disk *footer)
{
    return memcmp(footer->cookie, "conectix", 8) == 0;
}

bool vhd_footer_is_xen(const struct vhd_footer_disk *footer)
{
    return memcmp(footer->creator, "tap", 3) == 0;
}

// As blktap reads data_space: a small number counts sectors, a large one bytes.
uint64_t vhd_locator_room(const struct vhd_locator_disk *locator)
{
    uint64_t space = be32_get(locator->data_space), length = be32_get(locator->data_length);
    if (space < VHD_SECTOR_BYTES)
        space *= VHD_SECTOR_BYTES;
    if (space < length)
        space = length;
    return (space + VHD_SECTOR_BYTES - 1) / VHD_SECTOR_BYTES * VHD_SECTOR_BYTES;
}

static int check_version(uint32_t version, const char *what, struct text *why)
{
    if (version >> 16 == VHD_VERSION >> 16)
        return 0;
    text_add(why, "the %s has format version %u.%u; only 1.0 is supported", what, version >> 16,
             version & 0xffff);
    return -ERROR_IMAGE_FEATURE;
}

int vhd_footer_verify(const struct vhd_footer_disk *footer, struct text *why)
{
    uint32_t type = be32_get(footer->disk_type);
    if (!vhd_footer_has_cookie(footer)) {
        text_add(why, "no VHD footer found");
        return -ERROR_IMAGE_FOOTER;
    }
    if (be32_get(footer->checksum) != footer_checksum(footer)) {
        text_add(why, "the footer's checksum is wrong: stored %08x, computed %08x",
                 be32_get(footer->checksum), footer_checksum(footer));
        return -ERROR_IMAGE_FOOTER;
    }
    int result = check_version(be32_get(footer->version), "footer", why);
    if (result < 0)
        return result;
    if (type < VHD_TYPE_FIXED || type > VHD_TYPE_DIFFERENCING) {
        text_add(why, "the footer has the unsupported disk type %u (supported: 2, 3 and 4)", type);
        return -ERROR_IMAGE_FEATURE;
    }
    uint64_t size_bytes = vhd_footer_size_bytes(footer);
    if (size_bytes == 0 || size_bytes > VHD_SIZE_BYTES_MAX) {
        text_add(
            why,
            "the footer has an invalid disk size of %llu bytes; a VHD holds 1 sector to 2040 GiB",
            (unsigned long long)size_bytes);
        return -ERROR_IMAGE_SIZE;
    }
    return 0;
}

int vhd_header_verify(const struct vhd_header_disk *header, uint64_t size_bytes, struct text *why)
{
    uint32_t block = be32_get(header->block_size), count = be32_get(header->table_count);
    if (memcmp(header->cookie, "cxsparse", 8) != 0) {
        text_add(why, "no dynamic header found at the offset given in the footer");
        return -ERROR_IMAGE_HEADER;
    }
    if (be32_get(header->checksum) != header_checksum(header)) {
        text_add(why, "the dynamic header's checksum is wrong: stored %08x, computed %08x",
                 be32_get(header->checksum), header_checksum(header));
        return -ERROR_IMAGE_HEADER;
    }
    int result = check_version(be32_get(header->version), "dynamic header", why);
    if (result < 0)
        return result;
    if (block < VHD_BLOCK_BYTES_MIN || block > VHD_BLOCK_BYTES_MAX || (block & (block - 1)) != 0) {
        text_add(why,
                 "the dynamic header has an invalid block size of %u bytes: must be a power of two "
                 "from 4 KiB to 256 MiB",
                 block);
        return -ERROR_IMAGE_HEADER;
    }
    if ((size_bytes + block - 1) / block > count) {
        text_add(why, "the block table is too small: it holds %u entries, but the disk needs %llu",
                 count, (unsigned long long)((size_bytes + block - 1) / block));
        return -ERROR_IMAGE_HEADER;
    }
    return 0;
}
