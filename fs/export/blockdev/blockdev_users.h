// SPDX-License-Identifier: Apache-2.0
// Who uses a migratable block export on this host, and what follows from that (rule 63).
//
// QEMU holds a lock on byte 101 of an image exactly while it may write. The source of a migration
// drops it at the switchover. The destination takes it after that, and reads the image's metadata
// again. A QEMU that is started by mistake takes it before it reads any metadata.
#pragma once

#include <stdbool.h>

#include "base/host/device_users.h"

// The process for which the disk was taken, or refused.
struct blockdev_writer {
    struct process_identity process;
    bool uses_locks; // it had QEMU's lock then
};

struct blockdev_users {
    struct process_identity locker; // has QEMU's write lock; the known writer if that has it
    struct process_identity opener; // has the device open for writing; the same preference
    struct process_identity any;    // has it open
    // Has the lock beside the known writer, on another device node, where QEMU cannot see it.
    struct process_identity rival;
    bool is_open_by_known;
    bool has_cached_writer; // a descriptor for writing lacks O_DIRECT
};

enum blockdev_search {
    BLOCKDEV_SEARCH_KNOWN,  // only that process
    BLOCKDEV_SEARCH_LOCKER, // the others too, unless that one has the lock
    BLOCKDEV_SEARCH_ALL,
};

// Needs root. 0 or -errno.
int blockdev_users_find(mode_t type, dev_t device, const struct process_identity *known,
                        enum blockdev_search extent, struct blockdev_users *users);

// For requests that arrive in standby. False if they are only served as reads. Otherwise the disk
// must be taken for `*writer`, whose process is none if no writer is visible.
bool blockdev_users_need_disk(const struct blockdev_users *users, bool has_writes,
                              struct blockdev_writer *writer);

enum blockdev_verdict {
    BLOCKDEV_KEEP,    // a process may write
    BLOCKDEV_OFFER,   // the writer has stopped for a migration; it may resume if the disk is not
                      // taken
    BLOCKDEV_RELEASE, // the writer is gone
};

// For the owner of the disk. With BLOCKDEV_KEEP, `*writer` may be replaced by its successor.
enum blockdev_verdict blockdev_users_judge(const struct blockdev_users *users,
                                           struct blockdev_writer *writer);
