// SPDX-License-Identifier: Apache-2.0
// VMware's volume manager: the tables that say where in the partition each part of the volume is.
#include <inttypes.h>
#include <string.h>

#include "base/cleanup.h"
#include "base/memory.h"
#include "base/text.h"
#include "hypervisor/storage/vmfs/private.h"

enum {
    VOLUME_TABLE_BYTES = 512 << 10, // it ends with the names of the devices
    DEVICE_NAMES_MAX = 32,
    DEVICE_NAME_BYTES = 256,
    TABLE_EXTENTS = 8192,
    EXTENTS_MAX = 1 << 18, // 64 TiB in the smallest extents, 256 MiB
    VOLUME_STATE_NORMAL = 1,
};

static bool read_partition(struct vmfs *vmfs, uint64_t offset, void *to, size_t bytes)
{
    const struct vmfs_partition *partition = &vmfs->partition;
    if (offset > partition->bytes || bytes > partition->bytes - offset)
        return vmfs_fail(vmfs, "the device ends before the datastore does");
    int result = partition->read(partition->context, offset, to, bytes);
    return result == 0 || vmfs_fail(vmfs, "cannot read offset %" PRIu64 " of the partition: %s",
                                    offset, strerror(-result));
}

bool vmfs_volume_read(struct vmfs *vmfs, uint64_t offset, void *to, size_t bytes)
{
    if (offset > vmfs->bytes || bytes > vmfs->bytes - offset)
        return vmfs_fail(vmfs, "offset %" PRIu64 " is outside the datastore", offset);
    size_t low = 0;
    for (size_t high = vmfs->extent_count; high - low > 1;) {
        size_t middle = low + (high - low) / 2;
        if (vmfs->extents[middle].volume_offset <= offset)
            low = middle;
        else
            high = middle;
    }
    for (size_t done = 0; done < bytes; low++) {
        const struct vmfs_extent *extent = &vmfs->extents[low];
        uint64_t inside = offset + done - extent->volume_offset;
        size_t part = vmfs_min(bytes - done, extent->bytes - inside);
        if (!read_partition(vmfs, extent->device_offset + inside, (char *)to + done, part))
            return false;
        done += part;
    }
    return true;
}

// Only the first device of a datastore has the names.
static bool refuse_spanned(struct vmfs *vmfs, uint32_t unit_bytes)
{
    char names[DEVICE_NAMES_MAX][DEVICE_NAME_BYTES];
    TEXT(list, 1024);
    if (!read_partition(vmfs,
                        VMFS_DEVICE_HEADER_OFFSET + unit_bytes + VOLUME_TABLE_BYTES - sizeof(names),
                        names, sizeof(names)))
        return false;
    for (unsigned i = 0; i < DEVICE_NAMES_MAX && names[i][0] != '\0'; i++)
        text_add(&list, "%s%.*s", i == 0 ? " (" : ", ", DEVICE_NAME_BYTES, names[i]);
    return vmfs_fail(vmfs,
                     "the datastore spans several devices%s%s, which is not supported; copy its "
                     "VMs with an ESXi host",
                     list.bytes, list.length > 0 ? ")" : "");
}

static bool add_table(struct vmfs *vmfs, uint64_t offset, uint32_t count, uint32_t volume_id)
{
    CLEANUP_FREE struct vmfs_extent_disk *table = memory_new(count * sizeof(*table));
    if (!read_partition(vmfs, offset, table, count * sizeof(*table)))
        return false;
    for (uint32_t i = 0; i < count; i++) {
        if (table[i].is_used == 0)
            continue;
        struct vmfs_extent extent = {le64_get(table[i].volume_offset),
                                     le64_get(table[i].device_offset), le64_get(table[i].bytes)};
        if (le32_get(table[i].volume_id) != volume_id || extent.bytes == 0 ||
            extent.bytes > VMFS_BYTES_MAX)
            return vmfs_fail(vmfs, "the table of extents has an invalid entry");
        if (extent.device_offset > vmfs->partition.bytes ||
            extent.bytes > vmfs->partition.bytes - extent.device_offset)
            return vmfs_fail(vmfs, "the device ends before the datastore does; if it is a copy, "
                                   "it is incomplete");
        vmfs->extents[vmfs->extent_count++] = extent;
    }
    return true;
}

// Each table has a bitmap in front. Every round takes at least one table, so a loop of links ends.
static bool add_tables(struct vmfs *vmfs, const struct vmfs_device_disk *device,
                       uint32_t unit_bytes, uint32_t volume_id)
{
    uint64_t bitmap_bytes = unit_bytes < 1024 ? 1024 : unit_bytes;
    uint64_t stride = bitmap_bytes + TABLE_EXTENTS * sizeof(struct vmfs_extent_disk);
    uint64_t header_offset = VMFS_DEVICE_HEADER_OFFSET;
    uint32_t left = le32_get(device->extent_count);
    struct vmfs_further_tables_disk head = {
        .table_count = le32_get(device->table_count) == 0 ? le32_make(1) : device->table_count,
        .further_offset = device->further_offset};
    if (left == 0 || left > EXTENTS_MAX)
        return vmfs_fail(vmfs, "the device header counts %" PRIu32 " extents", left);
    vmfs->extents = memory_new(left * sizeof(*vmfs->extents));
    for (;;) {
        uint64_t first = header_offset + unit_bytes + VOLUME_TABLE_BYTES + bitmap_bytes;
        for (uint32_t i = 0; i < le32_get(head.table_count) && left > 0; i++) {
            uint32_t count = (uint32_t)vmfs_min(left, TABLE_EXTENTS);
            if (!add_table(vmfs, first + i * stride, count, volume_id))
                return false;
            left -= count;
        }
        if (left == 0)
            return true;
        header_offset = le64_get(head.further_offset);
        if (!read_partition(vmfs, header_offset, &head, sizeof(head)))
            return false;
        if (le32_get(head.magic) != VMFS_DEVICE_MAGIC || le32_get(head.table_count) == 0)
            return vmfs_fail(vmfs, "a table of extents is missing");
    }
}

static int compare_extents(const void *first, const void *second)
{
    const struct vmfs_extent *a = first, *b = second;
    return (a->volume_offset > b->volume_offset) - (a->volume_offset < b->volume_offset);
}

static bool covers_volume(const struct vmfs *vmfs, uint64_t volume_bytes)
{
    uint64_t end = 0;
    for (size_t i = 0; i < vmfs->extent_count && end <= VMFS_BYTES_MAX; i++) {
        if (vmfs->extents[i].volume_offset != end)
            return false;
        end += vmfs->extents[i].bytes;
    }
    return end == volume_bytes && end > 0 && end <= VMFS_BYTES_MAX;
}

bool vmfs_extents_load(struct vmfs *vmfs)
{
    struct vmfs_device_disk device = {0};
    struct vmfs_volume_entry_disk volume = {0};
    if (vmfs->partition.bytes >= VMFS_DEVICE_HEADER_OFFSET + sizeof(device) &&
        !read_partition(vmfs, VMFS_DEVICE_HEADER_OFFSET, &device, sizeof(device)))
        return false;
    if (le32_get(device.magic) != VMFS_DEVICE_MAGIC)
        return vmfs_fail(vmfs, "it holds no VMFS datastore");
    uint32_t version = le32_get(device.version);
    uint32_t unit_bytes = version == 6 ? le32_get(device.unit_bytes) : 512;
    if (version < 3 || version > 6 || (version == 6 && unit_bytes != 4096) ||
        le32_get(device.volume_count) != 1)
        return vmfs_fail(vmfs,
                         "unknown device header: version %" PRIu32 ", alignment %" PRIu32
                         ", %" PRIu32 " volumes",
                         version, unit_bytes, le32_get(device.volume_count));
    if (!read_partition(vmfs, VMFS_DEVICE_HEADER_OFFSET + unit_bytes, &volume, sizeof(volume)))
        return false;
    if (le32_get(volume.device_count) > 1)
        return refuse_spanned(vmfs, unit_bytes);
    if (le32_get(volume.state) != VOLUME_STATE_NORMAL)
        return vmfs_fail(vmfs,
                         "the volume is in state %" PRIu32 ", as during an unfinished resignature",
                         le32_get(volume.state));
    if (!add_tables(vmfs, &device, unit_bytes, le32_get(volume.id)))
        return false;
    qsort(vmfs->extents, vmfs->extent_count, sizeof(*vmfs->extents), compare_extents);
    if (!covers_volume(vmfs, le64_get(volume.bytes)))
        return vmfs_fail(vmfs, "the device does not hold the whole datastore: it spans several "
                               "devices, which is not supported, or its table of extents is "
                               "damaged");
    vmfs->bytes = le64_get(volume.bytes);
    return true;
}
