// SPDX-License-Identifier: Apache-2.0
#include "vhd/edit/link.h"

#include <errno.h>
#include <string.h>

#include "base/check.h"
#include "base/cleanup.h"
#include "base/error.h"
#include "base/memory.h"
#include "vhd/edit/create_private.h"
#include "vhd/edit/space.h"
#include "vhd/format/parent_path.h"
#include "vhd/format/vhdx_locator.h"
#include "vhd/image_private.h"
#include "vhd/vhdx_header.h"
#include "vhd/vhdx_items.h"

// --- VHD -------------------------------------------------------------------------------------

// The parent's UUID and time stand in the header's first sector, with the checksum.
static int write_first_sector(struct vhd_image *image)
{
    struct vhd_header_disk *header = &image->vhd.header;
    vhd_header_seal(header);
    int result = vhd_file_write(image->file, image->vhd.header_offset, header, VHD_SECTOR_BYTES);
    return result < 0 ? result : vhd_file_flush(image->file);
}

// Images of other programs may have anything where ours have their first header.
static bool is_first_place_free(struct vhd_image *image)
{
    struct vhd_space space;
    bool is_free = vhd_space_collect(image, &space) == 0;
    for (size_t i = 0; is_free && i < space.count; i++)
        is_free = space.used[i].offset + space.used[i].length <= VHD_HEADER_OFFSET ||
                  space.used[i].offset >= VHD_HEADER_OFFSET + VHD_HEADER_ROOM;
    vhd_space_deinit(&space);
    return is_free;
}

// Paths reach into the second one, and the two could tear: a whole new header is written to another
// place, and then the footers name that. The place that we give new images is used in turn.
static int set_vhd(struct vhd_image *image, const struct vhd_link *link)
{
    struct vhd_header_disk header = image->vhd.header;
    struct vhd_footer_disk *footer = &image->vhd.footer;
    bool is_first_free = is_first_place_free(image);
    uint64_t place = is_first_free ? VHD_HEADER_OFFSET : image->end;
    uint64_t end = is_first_free ? image->end : image->end + VHD_HEADER_ROOM;
    int result = vhd_file_write(image->file, end, footer, sizeof(*footer));
    if (result == 0)
        result = vhd_header_set_parent(image->file, &header, link, place + sizeof(header));
    if (result == 0)
        result = vhd_file_write(image->file, place, &header, sizeof(header));
    if (result == 0)
        result = vhd_file_flush(image->file);
    if (result < 0)
        return result;
    image->vhd.header = header;
    image->vhd.header_offset = place;
    image->end = end;
    footer->data_offset = be64_make(place);
    return vhd_footers_write(image);
}

// blktap puts the relative path into every locator. -ENAMETOOLONG: it does not fit there.
static int rewrite_xen_locator(struct vhd_image *image, struct vhd_locator_disk *locator,
                               const char *path)
{
    uint8_t sector[VHD_SECTOR_BYTES] = {0};
    struct text url;
    size_t length;
    if (memcmp(locator->platform, "MacX", 4) == 0) {
        text_init(&url, (char *)sector, sizeof(sector));
        text_add(&url, "file://./%s", path);
        length = url.truncated ? 0 : url.length;
    } else {
        length = vhd_path_to_utf16(path, true, false, sector, sizeof(sector));
    }
    if (length == 0)
        return -ENAMETOOLONG;
    locator->data_length = be32_make((uint32_t)length);
    return vhd_file_write(image->file, be64_get(locator->data_offset), sector, sizeof(sector));
}

// blktap wants all headers in front of the blocks. While the header that set_vhd has put at the end
// is in effect, the old one and its locators are rewritten; then the footers name that again.
static int set_xen(struct vhd_image *image, const struct vhd_link *link)
{
    const struct vhd_header_disk old = image->vhd.header;
    uint64_t place = image->vhd.header_offset, end = image->end;
    int result = set_vhd(image, link);
    struct vhd_header_disk header = image->vhd.header;
    memcpy(header.locators, old.locators, sizeof(header.locators));
    if (result < 0 || place != VHD_HEADER_OFFSET)
        return result;
    for (unsigned i = 0; result == 0 && i < VHD_LOCATOR_COUNT; i++) {
        struct vhd_locator_disk *locator = &header.locators[i];
        if (be32_get(locator->data_length) != 0 && be64_get(locator->data_offset) < end)
            result = rewrite_xen_locator(image, locator, link->path);
    }
    vhd_header_seal(&header);
    if (result == 0)
        result = vhd_file_write(image->file, place, &header, sizeof(header));
    if (result == 0)
        result = vhd_file_flush(image->file);
    if (result < 0)
        return result == -ENAMETOOLONG ? 0 : result; // the header at the end stays in effect
    image->vhd.header = header;
    image->vhd.header_offset = place;
    image->vhd.footer.data_offset = be64_make(place);
    result = vhd_footers_write(image);
    return result < 0 ? result : vhd_image_cut_off(image);
}

// --- VHDX ------------------------------------------------------------------------------------

// The new locator is written beside the old one; then the table's entry, inside one sector, names
// it.
static int write_locator(struct vhd_image *image, const uint8_t *bytes, uint32_t length)
{
    CLEANUP_FREE struct vhdx_metadata_table_disk *table = memory_new(sizeof(*table));
    const struct vhdx_regions *regions = &image->vhdx.regions;
    int result = vhd_file_read(image->file, regions->metadata_offset, table, sizeof(*table));
    if (result < 0)
        return result;
    const struct vhdx_item_disk *old = vhdx_metadata_item(table, &vhdx_item_parent);
    uint32_t place = vhdx_items_find_room(table, regions->metadata_bytes, length);
    if (old == NULL || place == 0)
        return old == NULL ? -ERROR_IMAGE_HEADER : -ENOSPC;
    struct vhdx_item_disk item = *old;
    uint64_t offset =
        regions->metadata_offset + (uint64_t)((const uint8_t *)old - (uint8_t *)table);
    item.offset = le32_make(place);
    item.length = le32_make(length);
    result = vhd_file_write(image->file, regions->metadata_offset + place, bytes, length);
    if (result == 0)
        result = vhd_file_flush(image->file);
    if (result == 0)
        result = vhd_file_write(image->file, offset, &item, sizeof(item));
    return result < 0 ? result : vhd_file_flush(image->file);
}

static int set_vhdx(struct vhd_image *image, const struct vhdx_guid *write,
                    const struct vhdx_guid *write2, const char *path, const char *absolute)
{
    CLEANUP_FREE uint8_t *item = memory_new(VHDX_LOCATOR_BYTES_MAX);
    uint32_t length =
        vhdx_locator_encode(write, write2, path, absolute, item, VHDX_LOCATOR_BYTES_MAX);
    int result = length == 0 ? -ENAMETOOLONG : write_locator(image, item, length);
    if (result == 0) {
        image->vhdx.parent_write = *write;
        image->vhdx.parent_write2 = *write2;
    }
    return result;
}

// The paths that the image has already.
static int set_states(struct vhd_image *image, const struct vhdx_guid *write,
                      const struct vhdx_guid *write2)
{
    const char *path = NULL, *absolute = NULL;
    for (unsigned i = 0; i < VHD_LOCATORS_MAX && image->locators[i] != NULL; i++) {
        const char **kind = image->locators[i][0] == '/' ? &absolute : &path;
        if (*kind == NULL)
            *kind = image->locators[i];
    }
    return set_vhdx(image, write, write2, path, absolute);
}

// --- both ------------------------------------------------------------------------------------

static const struct vhdx_guid none;

int vhd_link_set(struct vhd_image *image, const struct vhd_link *link)
{
    CHECK(image->kind == VHD_DIFFERENCING && image->format == link->parent->format);
    int result = vhd_image_begin(image);
    if (result < 0)
        return result;
    if (image->format == VHD_FORMAT_VHD)
        return vhd_footer_is_xen(&image->vhd.footer) ? set_xen(image, link) : set_vhd(image, link);
    return set_vhdx(image, &link->parent->vhdx.header.data_write, &none, link->path,
                    link->absolute);
}

int vhd_link_renew(struct vhd_image *image, const struct vhd_image *parent)
{
    int result = vhd_image_begin(image);
    if (result < 0)
        return result;
    if (image->format == VHD_FORMAT_VHDX)
        return set_states(image, &parent->vhdx.header.data_write, &none);
    memcpy(image->vhd.header.parent_uuid, parent->vhd.footer.uuid, 16);
    image->vhd.header.parent_time_s = be32_make((uint32_t)(parent->file->modified_s - VHD_EPOCH_S));
    return write_first_sector(image);
}

int vhd_link_expect_change(struct vhd_image *image)
{
    struct vhd_image *parent = image->parent;
    int result = vhd_image_begin(image);
    if (result < 0)
        return result;
    if (image->format == VHD_FORMAT_VHD) { // no time: the UUID alone counts
        image->vhd.header.parent_time_s = be32_make(0);
        return write_first_sector(image);
    }
    parent->vhdx.next_write = vhdx_guid_new();
    return set_states(image, &parent->vhdx.header.data_write, &parent->vhdx.next_write);
}
