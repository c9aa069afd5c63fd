// SPDX-License-Identifier: Apache-2.0
// The questions of fs/looks/look.h and their answers, as they travel between nodes.
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/endian.h"
#include "fs/format/format.h"
#include "fs/structures/attributes.h"

struct directory_item;

enum look_kind {
    LOOK_STATUS = 1, // struct look_status_wire
    LOOK_XATTR,      // the value of the attribute with that name
    LOOK_XATTRS,     // their names; the argument is 1 to include those in trusted.
    LOOK_NAME,       // one entry, with that name
    LOOK_ENTRIES,    // the entries behind the argument, a cursor
    LOOK_LINK,       // a symbolic link's target
    LOOK_CONTENT,    // of a file that is stored in its inode
    LOOK_USAGE,      // struct look_usage_wire
};

struct look_status {
    struct attributes attributes;
    struct disk_claim claim;
};

struct look_time_wire {
    le64_t seconds, nanoseconds;
};

struct look_status_wire {
    le64_t size, sector_count, device, claim_generation;        // 0
    struct look_time_wire accessed, modified, changed, created; // 32
    le32_t mode, link_count, uid, gid;                          // 96
    le32_t xattr_count, protection, project, claim_node_id;     // 112
    uint8_t export_id[16];                                      // 128
    uint8_t hands_project_down, reserved[7];                    // 144
};
static_assert(sizeof(struct look_status_wire) == 152, "wire size");

// Followed by its name, without a terminator or padding.
struct look_entry_wire {
    le64_t inode, generation, cursor;       // 0
    uint8_t type, name_length, reserved[6]; // 24
};
static_assert(sizeof(struct look_entry_wire) == 32, "wire size");

enum { LOOK_ENTRY_BYTES_MAX = sizeof(struct look_entry_wire) + FORMAT_NAME_BYTES_MAX };

struct look_usage_wire {
    le64_t exclusive_blocks, shared_blocks;
};

void look_status_encode(const struct look_status *status, struct look_status_wire *wire);
void look_status_decode(const struct look_status_wire *wire, uint64_t inode, uint64_t generation,
                        struct look_status *status);

// Both return the entry's bytes, or 0 if there are fewer than that.
size_t look_entry_encode(const struct directory_item *item, uint8_t *bytes, size_t room);
size_t look_entry_decode(const uint8_t *bytes, size_t length, struct directory_item *item);
