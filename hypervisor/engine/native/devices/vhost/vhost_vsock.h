// SPDX-License-Identifier: Apache-2.0
// Sockets between the guest and the host (AF_VSOCK, vsock(7)), carried by the host's kernel: the
// guest has a number there as it has an address in a network, and needs no network for it.
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "hypervisor/engine/native/devices/virtio/virtio_pci.h"
#include "hypervisor/vm/hardware/machine_options.h"

struct text;

struct vhost_vsock {
    int vhost;
    const struct guest_ram *ram;
    struct virtio_work work;
    struct virtio_pci pci;
};

// Puts it on the bus. False with one sentence in `why`, and nothing is left.
bool vhost_vsock_init(struct vhost_vsock *vsock, uint32_t cid, const struct virtio_place *place,
                      struct text *why);
void vhost_vsock_deinit(struct vhost_vsock *vsock);
