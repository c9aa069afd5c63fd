// SPDX-License-Identifier: Apache-2.0
// The thread of a block export. It creates or recovers the device, follows the programs that use a
// migratable one (blockdev_handover.h), and removes it. It sleeps while the owner does I/O.
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "fs/export/blockdev/blockdev_driver.h"
#include "fs/export/blockdev/blockdev_handover.h"
#include "fs/export/blockdev/blockdev_helper.h"

struct blockdev_server;

enum blockdev_fate { BLOCKDEV_REMOVE_DEVICE, BLOCKDEV_KEEP_DEVICE, BLOCKDEV_KEEP_DEVICE_IF_OPEN };

struct blockdev_server_config {
    const struct blockdev_driver *driver;
    struct blockdev_queue_config queue; // but for what the server learns
    int helper;
    // The device's kind, tag, size, access and link, and its number if `resumes`, else UINT32_MAX.
    struct blockdev_order device;
    bool resumes;
    bool is_migratable, has_no_image_lock;
    bool is_transient;             // it ends as abandoned when nobody uses it (blockdev_idle.h)
    struct blockdev_writer writer; // as the previous worker saved it
    struct blockdev_host *host;
    // On the server's thread, its last action.
    void (*ended)(void *context, bool is_abandoned);
    void *context;
};

// Starts the thread, which reports BLOCKDEV_STARTED. 0 or -errno.
int blockdev_server_start(const struct blockdev_server_config *config,
                          struct blockdev_server **out);

// Any thread; none of these waits.

// The disk has a new size. The thread reports BLOCKDEV_RESIZED.
void blockdev_server_tell_size(struct blockdev_server *server);
// Another node wants the disk.
void blockdev_server_tell_wanted(struct blockdev_server *server);
// Only the first call counts.
void blockdev_server_end(struct blockdev_server *server, enum blockdev_fate fate);

// After `ended`. Returns whether the device is still there for the next worker.
bool blockdev_server_free(struct blockdev_server *server);
