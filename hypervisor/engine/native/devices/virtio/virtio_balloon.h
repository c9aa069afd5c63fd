// SPDX-License-Identifier: Apache-2.0
// Memory that the guest lends to the host (virtio 1.2, 5.5): pages that we ask it for, and pages
// that it says are free. Both go back to the host at once; the guest finds zeros when it uses them
// again. When it runs out of memory it takes back what it lent.
#pragma once

#include <linux/virtio_balloon.h>

#include "hypervisor/engine/engine.h"
#include "hypervisor/engine/native/devices/virtio/virtio_served.h"

struct virtio_balloon_wires {
    void (*tell)(void *context, unsigned kind, uint64_t number);
    void *context;
};

struct virtio_balloon {
    struct virtio_served served;
    struct virtio_balloon_wires wires;
    int kept; // the request with which the guest gets asked for statistics; -1: none
};

bool virtio_balloon_init(struct virtio_balloon *balloon, const struct virtio_place *place,
                         const struct virtio_balloon_wires *wires);
// How much the guest shall lend, in bytes; it takes its time.
void virtio_balloon_want(struct virtio_balloon *balloon, uint64_t bytes);
// How much it says that it has lent.
uint64_t virtio_balloon_lent_bytes(const struct virtio_balloon *balloon);
// The guest will tell its statistics soon, if its driver has any.
void virtio_balloon_ask(struct virtio_balloon *balloon);
