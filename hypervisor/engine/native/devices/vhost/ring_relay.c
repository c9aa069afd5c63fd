// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/engine/native/devices/vhost/ring_relay.h"

#include <stdlib.h>
#include <sys/eventfd.h>
#include <unistd.h>

#include "base/memory.h"
#include "hypervisor/engine/native/devices/virtio/vhost_ring.h"

static unsigned slot_of(const struct ring_relay *relay, uint16_t index)
{
    return index % relay->ring.place.size;
}

static void mark_oldest(struct ring_relay *relay)
{
    const struct relayed_request *request = &relay->requests[slot_of(relay, relay->unmarked++)];
    for (unsigned i = 0; i < request->count; i++)
        guest_memory_mark(&relay->memory, request->written[i].iov_base,
                          request->written[i].iov_len);
}

// The kernel logs the used ring itself, but marks no group.
void ring_relay_mark(struct ring_relay *relay, uint16_t next)
{
    guest_memory_mark(&relay->memory, relay->ring.used,
                      sizeof(struct vring_used) +
                          relay->ring.place.size * sizeof(struct vring_used_elem));
    while (relay->unmarked != next && relay->unmarked != relay->ring.next_available)
        mark_oldest(relay);
}

// A guest uses a place of its ring again only when the request before it there was answered.
static void note(struct ring_relay *relay, const struct virtio_chain *chain)
{
    uint16_t index = (uint16_t)(relay->ring.next_available - 1);
    struct relayed_request *request = &relay->requests[slot_of(relay, index)];
    if ((uint16_t)(index - relay->unmarked) == relay->ring.place.size)
        mark_oldest(relay);
    request->stamp = relay->is_output ? output_gate_stamp(relay->device->gate) : 0;
    request->count = chain->writable_count;
    request->written = memory_resize(request->written, request->count + 1, sizeof(struct iovec));
    memcpy(request->written, chain->vectors + chain->readable_count,
           request->count * sizeof(struct iovec));
    relay->copy.heads[slot_of(relay, index)] = chain->head;
}

// A guest that never stops asking is left after a ring's worth, and is looked at again soon.
static void take(struct ring_relay *relay)
{
    struct virtio_ring *ring = &relay->ring;
    struct virtio_chain chain;
    while (ring->problem == NULL &&
           (uint16_t)(ring->next_available - relay->copy.index) < ring->place.size) {
        if (virtio_ring_take(ring, &chain)) {
            virtio_ring_pass_on(ring, chain.head);
            note(relay, &chain);
        } else if (ring->problem != NULL) {
            virtio_pci_break(relay->device);
        } else if (virtio_ring_sleep(ring)) {
            return;
        }
    }
}

static bool show(struct ring_relay *relay)
{
    uint16_t index = relay->copy.index;
    while (index != relay->ring.next_available &&
           output_gate_lets(relay->device->gate, relay->requests[slot_of(relay, index)].stamp))
        index++;
    if (index == relay->copy.index)
        return false;
    __atomic_store_n(&relay->copy.index, index, __ATOMIC_RELEASE);
    eventfd_write(relay->kick, 1);
    return true;
}

// The second turn asks for a kick, if the first has stopped at a full ring.
void ring_relay_work(struct ring_relay *relay)
{
    for (unsigned turn = 0; turn < 2; turn++) {
        take(relay);
        if (!show(relay))
            return;
    }
}

struct ring_relay *ring_relay_new(struct virtio_pci *device, const struct guest_ram *ram,
                                  unsigned index, bool is_output)
{
    const struct virtio_queue *queue = &device->queues[index];
    struct ring_relay *relay = memory_new(sizeof(*relay));
    struct virtio_ring_place place;
    relay->device = device;
    relay->is_output = is_output;
    relay->kick = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK);
    relay->unmarked = relay->copy.index = queue->next;
    vhost_ring_view_memory(ram, &relay->memory);
    if (relay->kick >= 0 && vhost_ring_find_place(ram, queue, device->accepted, &place) &&
        virtio_ring_open(&relay->ring, &relay->memory, &place))
        return relay;
    ring_relay_free(relay);
    return NULL;
}

void ring_relay_free(struct ring_relay *relay)
{
    if (relay == NULL)
        return;
    for (unsigned i = 0; i < VIRTIO_QUEUE_SIZE_MAX; i++)
        free(relay->requests[i].written);
    if (relay->kick >= 0)
        close(relay->kick);
    free(relay);
}
