// SPDX-License-Identifier: Apache-2.0
// The thread of a block export. It creates or recovers the device, follows the programs that use a
// migratable one (ublk_handover.h), and removes it. It sleeps while the owner does I/O.
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "fs/export/ublk/ublk_handover.h"
#include "fs/export/ublk/ublk_helper.h"

struct export_queue;
struct ublk_server;
struct ublk_spare_ring;

enum ublk_fate { UBLK_REMOVE_DEVICE, UBLK_KEEP_DEVICE, UBLK_KEEP_DEVICE_IF_OPEN };

struct ublk_server_config {
    struct export_queue *requests;
    struct ublk_spare_ring *spare; // of that queue's I/O thread
    int helper;
    // The device's tag, size, access and link, and its number if `resumes`, else UINT32_MAX.
    struct ublk_order device;
    bool resumes;
    bool is_migratable, has_no_image_lock;
    struct ublk_writer writer; // as the previous worker saved it
    struct ublk_host *host;
    // On the server's thread, its last action.
    void (*ended)(void *context, bool is_abandoned);
    void *context;
};

// Starts the thread, which reports UBLK_STARTED. 0 or -errno.
int ublk_server_start(const struct ublk_server_config *config, struct ublk_server **out);

// Any thread; none of these waits.

// The disk has a new size. The thread reports UBLK_RESIZED.
void ublk_server_tell_size(struct ublk_server *server);
// Another node wants the disk.
void ublk_server_tell_wanted(struct ublk_server *server);
// Only the first call counts.
void ublk_server_end(struct ublk_server *server, enum ublk_fate fate);

// After `ended`. Returns whether the device is still there for the next worker.
bool ublk_server_free(struct ublk_server *server);
