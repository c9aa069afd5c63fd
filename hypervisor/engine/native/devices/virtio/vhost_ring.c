// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/engine/native/devices/virtio/vhost_ring.h"

#include <linux/virtio_ring.h>

#include "base/check.h"
#include "hypervisor/engine/native/devices/guest_ram.h"
#include "hypervisor/engine/native/devices/virtio/virtio_pci.h"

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

void vhost_ring_view_memory(const struct guest_ram *ram, struct guest_memory *memory)
{
    *memory = (struct guest_memory){
        .log = ram->log.bits, .log_bytes = ram->log.bytes, .log_groups = ram->log.groups};
    for (unsigned i = 0; i < ram->region_count; i++) {
        const struct guest_ram_region *region = &ram->regions[i];
        const struct guest_region one = {region->address, (uint64_t)(uintptr_t)region->bytes,
                                         region->length, region->bytes};
        CHECK(guest_memory_add(memory, &one));
    }
}

bool vhost_ring_find_place(const struct guest_ram *ram, const struct virtio_queue *queue,
                           uint64_t features, struct virtio_ring_place *place)
{
    struct vhost_vring_addr address;
    bool is_found = vhost_ring_find(ram, queue, &address);
    *place = (struct virtio_ring_place){
        .size = queue->size,
        .descriptors = address.desc_user_addr,
        .available = address.avail_user_addr,
        .used = address.used_user_addr,
        .is_logged = true, // while there is a log
        .log_address = queue->used,
        .next_available = queue->next,
        .has_event_index = (features >> VIRTIO_RING_F_EVENT_IDX & 1) != 0,
        .has_indirect = (features >> VIRTIO_RING_F_INDIRECT_DESC & 1) != 0,
    };
    return is_found;
}
