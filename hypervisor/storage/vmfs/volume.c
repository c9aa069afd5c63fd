// SPDX-License-Identifier: Apache-2.0
// The volume header, and the system files through which all other files are found.
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/memory.h"
#include "base/text.h"
#include "hypervisor/storage/vmfs/private.h"

enum { LEASE_MS_DEFAULT = 16000, LEASE_MS_MIN = 1000, LEASE_MS_MAX = 120000 };

static const struct vmfs_geometry geometry_5 = {.unit_bytes = 512,
                                                .heartbeat_count = 2048,
                                                .inode_bytes = 2048,
                                                .inode_data_bytes = 1024,
                                                .inode_addresses = 256,
                                                .address_bytes = 4,
                                                .pointer_shift = 10};
static const struct vmfs_geometry geometry_6 = {.unit_bytes = 4096,
                                                .heartbeat_count = 1024,
                                                .inode_bytes = 8192,
                                                .inode_data_bytes = 3584,
                                                .inode_addresses = 320,
                                                .address_bytes = 8,
                                                .pointer_shift = 13};

static const struct system_file {
    const char *name;
    enum vmfs_address_kind kind;
    unsigned inode_number;
} system_files[] = {
    // The pointer blocks of each are in one that is listed before it.
    {".pb2.sf", VMFS_POINTER_BLOCK_2, 6},
    {".pbc.sf", VMFS_POINTER_BLOCK, 3},
    {".sbc.sf", VMFS_SUB_BLOCK, 4},
    {".fdc.sf", VMFS_INODE, 2},
};

bool vmfs_fail(struct vmfs *vmfs, const char *format, ...)
{
    TEXT(sentence, sizeof(vmfs->error)); // an argument may be the present error
    va_list arguments;
    va_start(arguments, format);
    text_add_arguments(&sentence, format, arguments);
    va_end(arguments);
    text_copy(vmfs->error, sizeof(vmfs->error), sentence.bytes);
    return false;
}

bool vmfs_fail_in(struct vmfs *vmfs, const char *place)
{
    return vmfs_fail(vmfs, "%s: %s", place, vmfs->error);
}

// --- the header ----------------------------------------------------------------------------------

static bool verify_header(struct vmfs *vmfs)
{
    const struct vmfs_volume_disk *header = &vmfs->header;
    uint32_t version = le32_get(header->version), flags = le32_get(header->flags);
    uint64_t block = le64_get(header->block_bytes);
    if (le32_get(header->magic) == VMFS_LOCAL_MAGIC)
        return vmfs_fail(vmfs, "it is a VMFS-L volume, which holds ESXi's own data and no VMs");
    if (le32_get(header->magic) != VMFS_VOLUME_MAGIC)
        return vmfs_fail(vmfs, "unknown volume header: signature 0x%08" PRIx32,
                         le32_get(header->magic));
    if (version != 14 && version != 24)
        return vmfs_fail(vmfs, "unknown format version %" PRIu32 ": only VMFS 5 and 6 are read",
                         version);
    if ((flags & ~(uint32_t)VMFS_FLAGS_SEEN) != 0 || (flags & VMFS_FLAG_MAINTENANCE) != 0)
        return vmfs_fail(vmfs, "unknown or maintenance flags in the volume header: 0x%" PRIx32,
                         flags);
    // A volume that was upgraded from VMFS 3 keeps its blocks of up to 8 MiB.
    if (block < VMFS_MIB || block > (version == 14 ? 8 : 1) * VMFS_MIB ||
        (block & (block - 1)) != 0)
        return vmfs_fail(vmfs, "unknown block size %" PRIu64, block);
    if (version == 24 && (le32_get(header->unit_bytes) != geometry_6.unit_bytes ||
                          le16_get(header->large_block_shift) != 9))
        return vmfs_fail(vmfs, "unknown metadata alignment or size of large file blocks");
    return true;
}

static void take_header(struct vmfs *vmfs)
{
    const struct vmfs_volume_disk *header = &vmfs->header;
    const uint8_t *id = header->uuid;
    uint32_t lease_ms = le32_get(header->lease_ms);
    vmfs->version = le32_get(header->version) == 14 ? 5 : 6;
    vmfs->geometry = vmfs->version == 5 ? &geometry_5 : &geometry_6;
    vmfs->block_bytes = le64_get(header->block_bytes);
    vmfs->lease_ms = vmfs->version == 6 && lease_ms >= LEASE_MS_MIN && lease_ms <= LEASE_MS_MAX
                         ? lease_ms
                         : LEASE_MS_DEFAULT;
    memcpy(vmfs->label, header->label, sizeof(header->label));
    snprintf(vmfs->uuid, sizeof(vmfs->uuid),
             "%02x%02x%02x%02x-%02x%02x%02x%02x-%02x%02x-%02x%02x%02x%02x%02x%02x", id[3], id[2],
             id[1], id[0], id[7], id[6], id[5], id[4], id[9], id[8], id[10], id[11], id[12], id[13],
             id[14], id[15]);
}

bool vmfs_open(struct vmfs *vmfs, const struct vmfs_partition *partition)
{
    *vmfs = (struct vmfs){.partition = *partition};
    if (!vmfs_extents_load(vmfs) ||
        !vmfs_volume_read(vmfs, VMFS_VOLUME_HEADER_OFFSET, &vmfs->header, sizeof(vmfs->header)) ||
        !verify_header(vmfs))
        return false;
    take_header(vmfs);
    return vmfs_heartbeats_load(vmfs);
}

// --- system files --------------------------------------------------------------------------------

// The inode file begins at the first block after the heartbeats.
static uint64_t locate_first_inodes(const struct vmfs *vmfs)
{
    const struct vmfs_geometry *geometry = vmfs->geometry;
    uint64_t end =
        VMFS_HEARTBEATS_OFFSET + (uint64_t)geometry->heartbeat_count * geometry->unit_bytes;
    return (end + vmfs->block_bytes - 1) / vmfs->block_bytes * vmfs->block_bytes +
           le32_get(vmfs->header.inode_group_offset) +
           (uint64_t)le32_get(vmfs->header.inode_clusters) * 2 * geometry->unit_bytes;
}

static bool is_item_size_known(const struct vmfs *vmfs, enum vmfs_address_kind kind, uint32_t bytes)
{
    const struct vmfs_geometry *geometry = vmfs->geometry;
    if (kind == VMFS_INODE)
        return bytes == geometry->inode_bytes;
    if (kind == VMFS_SUB_BLOCK)
        return bytes == 65536 || (vmfs->version == 5 && bytes == 8192);
    return bytes == geometry->address_bytes << geometry->pointer_shift;
}

static bool read_resource_header(struct vmfs *vmfs, enum vmfs_address_kind kind,
                                 struct vmfs_resource *resource)
{
    struct vmfs_resource_disk disk;
    if (resource->file->type != VMFS_SYSTEM)
        return vmfs_fail(vmfs, "it is not a system file");
    if (!vmfs_file_read_metadata(resource->file, 0, &disk, sizeof(disk)))
        return false;
    resource->cluster_items = le32_get(disk.cluster_items);
    resource->group_clusters = le32_get(disk.group_clusters);
    resource->first_offset = le32_get(disk.first_offset);
    resource->item_bytes = le32_get(disk.item_bytes);
    resource->group_bytes = le32_get(disk.group_bytes);
    uint64_t cluster_bytes = 2 * (uint64_t)vmfs->geometry->unit_bytes +
                             (uint64_t)resource->cluster_items * resource->item_bytes;
    if (!is_item_size_known(vmfs, kind, resource->item_bytes) || resource->group_clusters == 0 ||
        cluster_bytes > resource->group_bytes / resource->group_clusters ||
        (vmfs->version == 6 && (le32_get(disk.magic) != VMFS_RESOURCE_MAGIC ||
                                (le32_get(disk.flags) & VMFS_RESOURCE_IS_NESTED) != 0)))
        return vmfs_fail(vmfs, "unknown layout of a system file");
    return true;
}

static bool load_system_file(struct vmfs *vmfs, const struct system_file *system)
{
    uint8_t inode[VMFS_INODE_BYTES_MAX];
    uint32_t address = system->inode_number << 22 | VMFS_INODE;
    uint64_t offset =
        locate_first_inodes(vmfs) + (uint64_t)system->inode_number * vmfs->geometry->inode_bytes;
    // VMFS 3 had no such file, so an upgrade puts its inode wherever one is free.
    if (vmfs->version == 5 && system->kind == VMFS_POINTER_BLOCK_2) {
        address = le32_get(vmfs->header.pointers_2_address);
        offset = le64_get(vmfs->header.pointers_2_offset);
        if (offset == 0)
            return true;
    }
    if (!vmfs_volume_read(vmfs, offset, inode, vmfs->geometry->inode_bytes))
        return false;
    struct vmfs_resource resource = {.file = vmfs_file_decode(vmfs, address, inode)};
    if (resource.file == NULL || !read_resource_header(vmfs, system->kind, &resource)) {
        vmfs_file_close(resource.file);
        return false;
    }
    vmfs->resources[system->kind] = memory_new(sizeof(resource));
    *vmfs->resources[system->kind] = resource;
    return true;
}

bool vmfs_load(struct vmfs *vmfs)
{
    for (size_t i = 0; i < sizeof(system_files) / sizeof(*system_files); i++)
        if (!load_system_file(vmfs, &system_files[i]))
            return vmfs_fail_in(vmfs, system_files[i].name);
    return true;
}

void vmfs_close(struct vmfs *vmfs)
{
    for (unsigned kind = 0; kind < VMFS_ADDRESS_KINDS; kind++) {
        if (vmfs->resources[kind] != NULL)
            vmfs_file_close(vmfs->resources[kind]->file);
        free(vmfs->resources[kind]);
    }
    free(vmfs->extents);
    free(vmfs->heartbeats);
}
