// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/devices/vhost_ring.h"

#include <linux/virtio_ring.h>

#include "hypervisor/devices/guest_ram.h"
#include "hypervisor/devices/virtio_pci.h"

// Each ring is followed by an index at which one of the sides wants to be woken (virtio 1.2, 2.7).
bool vhost_ring_find(const struct guest_ram *ram, const struct virtio_queue *queue,
                     struct vhost_vring_addr *address)
{
    uint64_t size = queue->size;
    const void *descriptors =
        guest_ram_at(ram, queue->descriptors, size * sizeof(struct vring_desc));
    const void *available = guest_ram_at(ram, queue->available, (3 + size) * sizeof(uint16_t));
    const void *used = guest_ram_at(ram, queue->used,
                                    3 * sizeof(uint16_t) + size * sizeof(struct vring_used_elem));
    address->desc_user_addr = (uint64_t)(uintptr_t)descriptors;
    address->avail_user_addr = (uint64_t)(uintptr_t)available;
    address->used_user_addr = (uint64_t)(uintptr_t)used;
    address->flags = ram->log.bits != NULL ? 1u << VHOST_VRING_F_LOG : 0;
    address->log_guest_addr = queue->used;
    bool is_power_of_two = size > 0 && (size & (size - 1)) == 0;
    return is_power_of_two && size <= VIRTIO_QUEUE_SIZE_MAX && descriptors != NULL &&
           available != NULL && used != NULL;
}
