// SPDX-License-Identifier: Apache-2.0
// The rings of a queue as vhost wants them, in the kernel and in other processes: at our addresses.
#pragma once

#include <linux/vhost_types.h>
#include <stdbool.h>

#include "base/virtio/virtio_ring.h"

struct guest_ram;
struct virtio_queue;

// False if what the guest has named is no place for such a ring. Leaves `index` and the log alone.
bool vhost_ring_find(const struct guest_ram *ram, const struct virtio_queue *queue,
                     struct vhost_vring_addr *address);

// For who serves queues in this process: `ram` and its log as they are now,
void vhost_ring_view_memory(const struct guest_ram *ram, struct guest_memory *memory);
// and where a queue is in that, with its driver's `features`. False as above.
bool vhost_ring_find_place(const struct guest_ram *ram, const struct virtio_queue *queue,
                           uint64_t features, struct virtio_ring_place *place);
