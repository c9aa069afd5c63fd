// SPDX-License-Identifier: Apache-2.0
// A virtio-blk driver for a vhost-user back end: the storage of an emulated drive. The back end
// sees only a region of the driver's own, with one ring and the buffers of block_request.h. So it
// works with any kind of guest memory, and needs no dirty log.
//
// Requests outlive a connection: each new one gets an empty ring and all that are unanswered.
// The caller keeps its threads apart.
#pragma once

#include <linux/virtio_ring.h>

#include "hypervisor/engine/channel/block_request.h"

struct vhost_user_driver_wires {
    void (*complete)(void *context, unsigned tag, bool is_good);
    void *context;
    int news; // an epoll descriptor, made readable when vhost_user_driver_work is due
};

struct vhost_user_driver {
    struct vhost_user_driver_wires wires;
    int socket;      // -1: not connected
    int messages[2]; // from the back end: our end, and its end
    int kick, call;
    struct {
        int file;
        uint8_t *bytes;
    } region;
    struct vring ring;
    uint16_t offered, answered; // indexes of the ring
    uint64_t unanswered;        // tags
    struct block_request requests[BLOCK_STORAGE_TAGS];

    // What the back end said last.
    uint64_t features, capacity_bytes;
    uint32_t sector_bytes; // 512 or 4096
    bool waits_for_space;
};

// False with errno; deinit is due in any case.
bool vhost_user_driver_init(struct vhost_user_driver *driver,
                            const struct vhost_user_driver_wires *wires);
void vhost_user_driver_deinit(struct vhost_user_driver *driver);
struct block_storage vhost_user_driver_storage(struct vhost_user_driver *driver);
bool vhost_user_driver_can_discard(const struct vhost_user_driver *driver);

// False with errno: EPROTO if the socket is not that of a usable back end.
bool vhost_user_driver_connect(struct vhost_user_driver *driver, const char *path);
// Completes what is answered, and notices a back end that has hung up.
void vhost_user_driver_work(struct vhost_user_driver *driver);
// Makes that due.
void vhost_user_driver_wake(const struct vhost_user_driver *driver);
// Stops the back end and hangs up, without completing anything. False if it may still carry out a
// request, so that the disk cannot be used elsewhere.
bool vhost_user_driver_leave(struct vhost_user_driver *driver);
// Hangs up, and forgets all requests.
void vhost_user_driver_drop(struct vhost_user_driver *driver);
