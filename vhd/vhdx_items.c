// SPDX-License-Identifier: Apache-2.0
#include "vhd/vhdx_items.h"

#include <errno.h>
#include <string.h>

#include "base/cleanup.h"
#include "base/error.h"
#include "base/memory.h"
#include "vhd/image_private.h"

enum { ITEM_BYTES_MAX = 1 << 20 };

struct region {
    struct vhd_file *file;
    uint64_t offset, bytes;
    struct vhdx_metadata_table_disk *table;
};

uint32_t vhdx_items_find_room(const struct vhdx_metadata_table_disk *table, uint64_t region_bytes,
                              uint32_t length)
{
    uint64_t place = VHDX_TABLE_BYTES;
    for (unsigned i = 0; i < le16_get(table->count); i++) {
        uint64_t begin = le32_get(table->entries[i].offset);
        uint64_t end = begin + le32_get(table->entries[i].length);
        if (le32_get(table->entries[i].length) == 0 || begin >= place + length || end <= place)
            continue;
        place = vhd_round_up(end, 8);
        i = UINT32_MAX; // look at all of them again for the new place
    }
    return place + length <= region_bytes ? (uint32_t)place : 0;
}

static bool is_user_item(const struct vhdx_item_disk *item)
{
    return (le32_get(item->flags) & VHDX_ITEM_IS_USER) != 0;
}

static bool is_copied(const struct vhdx_item_disk *item)
{
    bool is_geometry = vhdx_guid_equal(&item->type, &vhdx_item_size) ||
                       vhdx_guid_equal(&item->type, &vhdx_item_logical_sector) ||
                       vhdx_guid_equal(&item->type, &vhdx_item_file) ||
                       vhdx_guid_equal(&item->type, &vhdx_item_parent);
    return (le32_get(item->flags) & VHDX_ITEM_IS_DISK) != 0 && (is_user_item(item) || !is_geometry);
}

// The index of the entry for the same item, or the number of entries.
static unsigned find(const struct region *region, const struct vhdx_item_disk *item)
{
    const struct vhdx_item_disk *entries = region->table->entries;
    unsigned i = 0;
    while (i < le16_get(region->table->count) && !(vhdx_guid_equal(&entries[i].type, &item->type) &&
                                                   is_user_item(&entries[i]) == is_user_item(item)))
        i++;
    return i;
}

static int write_durably(const struct region *region, uint64_t at, const void *bytes, size_t length)
{
    int result = vhd_file_write(region->file, region->offset + at, bytes, length);
    return result < 0 ? result : vhd_file_flush(region->file);
}

// An entry lies inside one sector, so it cannot tear.
static int set_entry(struct region *region, unsigned index, struct vhdx_item_disk item)
{
    region->table->entries[index] = item;
    return write_durably(region,
                         offsetof(struct vhdx_metadata_table_disk, entries) + index * sizeof(item),
                         &item, sizeof(item));
}

static int set_count(struct region *region, unsigned count)
{
    region->table->count = le16_make((uint16_t)count);
    return write_durably(region, offsetof(struct vhdx_metadata_table_disk, count),
                         &region->table->count, sizeof(region->table->count));
}

static bool has_value(const struct region *region, unsigned index, const void *value,
                      uint32_t length)
{
    const struct vhdx_item_disk *item = &region->table->entries[index];
    if (le32_get(item->length) != length || length == 0)
        return le32_get(item->length) == length;
    CLEANUP_FREE void *old = memory_new(length);
    return vhd_file_read(region->file, region->offset + le32_get(item->offset), old, length) == 0 &&
           memcmp(old, value, length) == 0;
}

// The value is written to free space first, and then the entry names it.
static int copy_item(const struct region *from, struct region *to, struct vhdx_item_disk item)
{
    uint32_t length = le32_get(item.length);
    unsigned index = find(to, &item), count = le16_get(to->table->count);
    if (length > ITEM_BYTES_MAX)
        return -ERROR_IMAGE_HEADER;
    CLEANUP_FREE void *value = memory_new(length + 1);
    int result = length == 0 ? 0
                             : vhd_file_read(from->file, from->offset + le32_get(item.offset),
                                             value, length);
    if (result < 0 || (index < count && has_value(to, index, value, length)))
        return result;
    uint32_t place = length == 0 ? 0 : vhdx_items_find_room(to->table, to->bytes, length);
    if (index == VHDX_TABLE_ENTRIES_MAX || (length > 0 && place == 0))
        return -ENOSPC;
    item.offset = le32_make(place);
    if (length > 0)
        result = write_durably(to, place, value, length);
    if (result == 0)
        result = set_entry(to, index, item);
    return result < 0 || index < count ? result : set_count(to, count + 1);
}

static int remove_others(const struct region *from, struct region *to)
{
    int result = 0;
    for (unsigned i = le16_get(to->table->count); result == 0 && i-- > 0;) {
        const struct vhdx_item_disk *item = &to->table->entries[i];
        unsigned last = le16_get(to->table->count) - 1U;
        if (!is_copied(item) || find(from, item) < le16_get(from->table->count))
            continue;
        result = set_entry(to, i, to->table->entries[last]);
        if (result == 0)
            result = set_count(to, last);
    }
    return result;
}

static int read_table(const struct region *region)
{
    TEXT(ignored, 8);
    int result = vhd_file_read(region->file, region->offset, region->table, VHDX_TABLE_BYTES);
    return result < 0 ? result : vhdx_metadata_table_verify(region->table, region->bytes, &ignored);
}

int vhdx_items_copy(const struct vhd_image *source, struct vhd_file *file,
                    const struct vhdx_regions *regions)
{
    CLEANUP_FREE struct vhdx_metadata_table_disk *tables = memory_new(2 * sizeof(*tables));
    const struct vhdx_regions *its = &source->vhdx.regions;
    const struct region from = {source->file, its->metadata_offset, its->metadata_bytes, tables};
    struct region to = {file, regions->metadata_offset, regions->metadata_bytes, tables + 1};
    int result = read_table(&from);
    if (result == 0)
        result = read_table(&to);
    if (result == 0)
        result = remove_others(&from, &to);
    for (unsigned i = 0; result == 0 && i < le16_get(from.table->count); i++) {
        if (is_copied(&from.table->entries[i]))
            result = copy_item(&from, &to, from.table->entries[i]);
    }
    return result;
}
