// SPDX-License-Identifier: Apache-2.0
// What stat(2) and statx(2) say of an inode, and whose a new one is.
#pragma once

#include <stdbool.h>
#include <stdint.h>
#include <sys/stat.h>
#include <sys/types.h>

#include "base/memory.h"

struct attributes {
    uint64_t inode;
    uint64_t generation;
    struct stat stat; // st_ino = inode, st_blocks in 512 bytes
    struct timespec created;
    uint32_t xattr_count;
    uint32_t protection; // of INODE_FLAGS_PROTECTING (fs/format/format.h)
    uint32_t project;
    bool hands_project_down; // a directory: what is made in it is of its project
    uint32_t claim_node_id;  // who runs it as a machine's disk; 0: nobody
    uint64_t claim_generation;
};

struct credentials {
    uid_t uid;
    gid_t gid;
    mode_t umask; // what it takes from the mode of new files, unless their directory says more
};

// Who runs a file as a machine's disk: nobody else writes to it (fs/operations/operation_claim.c).
struct disk_claim {
    uint8_t export_id[16]; // random, of one export
    uint64_t generation;   // counts the owners; never goes back
    uint32_t node_id;      // 0: nobody
};

// An offer of lunvm, for any node (rule 29).
static inline bool disk_claim_is_offer(const struct disk_claim *claim)
{
    return claim->node_id != 0 && memory_is_zero(claim->export_id, sizeof(claim->export_id));
}
