// SPDX-License-Identifier: Apache-2.0
// Random numbers of the host's for the guest (virtio 1.2, 5.4): it has none of its own at its
// start.
#pragma once

#include "hypervisor/engine/native/devices/virtio/virtio_served.h"

// What one request gets at most: the guest asks again.
enum { VIRTIO_RNG_BYTES_MAX = 4096 };

struct virtio_rng {
    struct virtio_served served;
};

bool virtio_rng_init(struct virtio_rng *rng, const struct virtio_place *place);
