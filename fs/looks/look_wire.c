// SPDX-License-Identifier: Apache-2.0
#include "fs/looks/look_wire.h"

#include <string.h>

#include "base/block/block_device.h"
#include "fs/structures/directory.h"

static struct look_time_wire time_encode(struct timespec time)
{
    return (struct look_time_wire){le64_make((uint64_t)time.tv_sec),
                                   le64_make((uint64_t)time.tv_nsec)};
}

static struct timespec time_decode(struct look_time_wire wire)
{
    return (struct timespec){(time_t)le64_get(wire.seconds), (long)le64_get(wire.nanoseconds)};
}

void look_status_encode(const struct look_status *status, struct look_status_wire *wire)
{
    const struct attributes *attributes = &status->attributes;
    const struct stat *stat = &attributes->stat;
    *wire = (struct look_status_wire){
        .size = le64_make((uint64_t)stat->st_size),
        .sector_count = le64_make((uint64_t)stat->st_blocks),
        .device = le64_make(stat->st_rdev),
        .claim_generation = le64_make(status->claim.generation),
        .accessed = time_encode(stat->st_atim),
        .modified = time_encode(stat->st_mtim),
        .changed = time_encode(stat->st_ctim),
        .created = time_encode(attributes->created),
        .mode = le32_make(stat->st_mode),
        .link_count = le32_make((uint32_t)stat->st_nlink),
        .uid = le32_make(stat->st_uid),
        .gid = le32_make(stat->st_gid),
        .xattr_count = le32_make(attributes->xattr_count),
        .protection = le32_make(attributes->protection),
        .project = le32_make(attributes->project),
        .claim_node_id = le32_make(status->claim.node_id),
        .hands_project_down = attributes->hands_project_down,
    };
    memcpy(wire->export_id, status->claim.export_id, sizeof(wire->export_id));
}

void look_status_decode(const struct look_status_wire *wire, uint64_t inode, uint64_t generation,
                        struct look_status *status)
{
    status->claim = (struct disk_claim){.generation = le64_get(wire->claim_generation),
                                        .node_id = le32_get(wire->claim_node_id)};
    memcpy(status->claim.export_id, wire->export_id, sizeof(wire->export_id));
    status->attributes = (struct attributes){
        .inode = inode,
        .generation = generation,
        .stat = {.st_ino = inode,
                 .st_mode = le32_get(wire->mode),
                 .st_nlink = le32_get(wire->link_count),
                 .st_uid = le32_get(wire->uid),
                 .st_gid = le32_get(wire->gid),
                 .st_rdev = le64_get(wire->device),
                 .st_size = (off_t)le64_get(wire->size),
                 .st_blksize = BLOCK_BYTES,
                 .st_blocks = (blkcnt_t)le64_get(wire->sector_count),
                 .st_atim = time_decode(wire->accessed),
                 .st_mtim = time_decode(wire->modified),
                 .st_ctim = time_decode(wire->changed)},
        .created = time_decode(wire->created),
        .xattr_count = le32_get(wire->xattr_count),
        .protection = le32_get(wire->protection),
        .project = le32_get(wire->project),
        .hands_project_down = wire->hands_project_down != 0,
        .claim_node_id = status->claim.node_id,
        .claim_generation = status->claim.generation,
    };
}

size_t look_entry_encode(const struct directory_item *item, uint8_t *bytes, size_t room)
{
    size_t name_length = strlen(item->name);
    const struct look_entry_wire wire = {.inode = le64_make(item->inode),
                                         .generation = le64_make(item->generation),
                                         .cursor = le64_make(item->cursor),
                                         .type = item->type,
                                         .name_length = (uint8_t)name_length};
    if (room < sizeof(wire) + name_length)
        return 0;
    memcpy(bytes, &wire, sizeof(wire));
    memcpy(bytes + sizeof(wire), item->name, name_length);
    return sizeof(wire) + name_length;
}

size_t look_entry_decode(const uint8_t *bytes, size_t length, struct directory_item *item)
{
    struct look_entry_wire wire;
    if (length < sizeof(wire))
        return 0;
    memcpy(&wire, bytes, sizeof(wire));
    if (length - sizeof(wire) < wire.name_length)
        return 0;
    item->inode = le64_get(wire.inode);
    item->generation = le64_get(wire.generation);
    item->cursor = le64_get(wire.cursor);
    item->type = wire.type;
    item->name_length = wire.name_length;
    memcpy(item->name, bytes + sizeof(wire), wire.name_length);
    item->name[wire.name_length] = '\0';
    return sizeof(wire) + wire.name_length;
}
