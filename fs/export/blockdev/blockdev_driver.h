// SPDX-License-Identifier: Apache-2.0
// What a block export needs of the kernel driver that has its device: ublk (fs/export/ublk) or our
// own module (fs/export/direct). Each function returns 0 or -errno.
#pragma once

#include <stdint.h>

struct blockdev_order;
struct blockdev_queue;
struct blockdev_reply;
struct export_queue;
struct pass_routes;
struct ublk_spare_ring;

struct blockdev_queue_config {
    struct export_queue *requests; // not started; outlives the queue
    struct ublk_spare_ring *spare; // ublk: for its thread, if that has no ring yet
    struct pass_routes *routes;    // the module: outlives the queue
    uint32_t number;               // of the device
    uint64_t features;             // as the driver has reported them
    int attention;                 // an eventfd, written when a request is held
};

struct blockdev_driver {
    // In a child of the helper: carries out the kernel's part of an order, and fills the reply.
    // -ENODEV unless the device has this label. BLOCKDEV_DO_FIND_USERS only checks that.
    int (*obey)(const struct blockdev_order *order, uint64_t label, struct blockdev_reply *reply);
    // The same: how often the device is open. Negative, or a NULL function: the driver cannot tell.
    int (*count_users)(uint32_t number);
    // On the export's own thread: begins to take the device's requests. The queue starts closed.
    int (*start_queue)(const struct blockdev_queue_config *config, struct blockdev_queue **out);
};
