// SPDX-License-Identifier: Apache-2.0
// What the files of the reader share.
#pragma once

#include "hypervisor/storage/vmfs/vmfs.h"

// Where the two versions differ in numbers only.
struct vmfs_geometry {
    unsigned unit_bytes; // of metadata: a lock, a heartbeat
    unsigned heartbeat_count;
    unsigned inode_bytes;
    unsigned inode_data_bytes;
    unsigned inode_addresses;
    unsigned address_bytes;
    unsigned pointer_shift; // log2 of the addresses in a pointer block
};

struct vmfs_extent {
    uint64_t volume_offset, device_offset, bytes;
};

// A system file, which holds the items of one kind of address.
struct vmfs_resource {
    struct vmfs_file *file;
    uint32_t cluster_items, group_clusters, first_offset, item_bytes, group_bytes;
};

// extents.c
bool vmfs_extents_load(struct vmfs *vmfs);
bool vmfs_volume_read(struct vmfs *vmfs, uint64_t offset, void *to, size_t bytes);

// heartbeat.c
bool vmfs_heartbeats_load(struct vmfs *vmfs);

// address.c. The place of a file block or a large one in the volume, for that offset in its file.
bool vmfs_address_locate_block(struct vmfs *vmfs, uint64_t address, uint64_t file_offset,
                               uint64_t *volume_offset, bool *is_to_be_zeroed);
// The system file that holds an inode, a sub-block or a pointer block, and the place in that file.
const struct vmfs_resource *vmfs_address_locate_item(struct vmfs *vmfs, uint64_t address,
                                                     uint64_t *offset);

// file.c
struct vmfs_file *vmfs_file_decode(struct vmfs *vmfs, uint32_t address, const uint8_t *inode);
// As vmfs_file_read, but a hole is an error: zeroes in place of metadata would hide data.
bool vmfs_file_read_metadata(struct vmfs_file *file, uint64_t offset, void *to, size_t bytes);

static inline uint64_t vmfs_min(uint64_t a, uint64_t b)
{
    return a < b ? a : b;
}
