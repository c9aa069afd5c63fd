// SPDX-License-Identifier: Apache-2.0
// Who has a device open, according to /proc and /sys. Other users' processes need root.
//
// F_OFD_GETLK cannot replace this: a lock belongs to a device node, and libvirt gives each QEMU
// its own nodes in a private /dev.
#pragma once

#include <stdbool.h>
#include <stdint.h>
#include <sys/types.h>

// Identifies a process even if its ID is reused. A `pid` of 0 means none.
struct process_identity {
    pid_t pid;
    uint64_t start_ticks;
};

// One open descriptor.
struct device_user {
    struct process_identity process;
    dev_t device;
    dev_t node_system; // with the next member, the device node that was opened
    ino_t node_inode;
    bool is_writable, is_cached; // the latter: without O_DIRECT
    bool has_lock;               // an OFD lock covers the query's `lock_byte`
    bool has_second_lock;        // and its `second_lock_byte`
};

struct device_query {
    mode_t type;  // S_IFBLK or S_IFCHR
    dev_t device; // 0: any
    pid_t pid;    // 0: any
    uint64_t lock_byte, second_lock_byte;
};

typedef void device_user_visit(void *context, const struct device_user *user);

// Never waits for a file system's server. 0, or -errno if /proc cannot be listed.
int device_users_visit(const struct device_query *query, device_user_visit *visit, void *context);

// Whether the block device is mounted in this mount namespace, or another device is built on it.
// This does not open it.
bool device_is_held(dev_t device);

static inline bool process_is_same(const struct process_identity *a,
                                   const struct process_identity *b)
{
    return a->pid == b->pid && a->start_ticks == b->start_ticks;
}
