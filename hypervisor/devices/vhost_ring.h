// SPDX-License-Identifier: Apache-2.0
// The rings of a queue as vhost wants them, in the kernel and in other processes: at our addresses.
#pragma once

#include <linux/vhost_types.h>
#include <stdbool.h>

struct guest_ram;
struct virtio_queue;

// False if what the guest has named is no place for such a ring. Leaves `index` and the log alone.
bool vhost_ring_find(const struct guest_ram *ram, const struct virtio_queue *queue,
                     struct vhost_vring_addr *address);
