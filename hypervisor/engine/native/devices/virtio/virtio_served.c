// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/engine/native/devices/virtio/virtio_served.h"

#include <linux/virtio_config.h>
#include <linux/virtio_ring.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/check.h"
#include "base/memory.h"
#include "hypervisor/engine/native/devices/guest_ram.h"
#include "hypervisor/engine/native/devices/virtio/vhost_ring.h"

#define BIT(feature) (UINT64_C(1) << (feature))

// --- life of the driver --------------------------------------------------------------------------

static bool open_ring(struct virtio_served *device, unsigned index,
                      const struct virtio_queue *queue)
{
    struct virtio_ring_place place;
    if (!vhost_ring_find_place(device->ram, queue, device->features, &place))
        return false;
    device->rings[index] = memory_new(sizeof(*device->rings[index]));
    return virtio_ring_open(device->rings[index], &device->memory, &place);
}

static void on_stop(void *context)
{
    struct virtio_served *device = context;
    if (device->stopped != NULL)
        device->stopped(device->context);
    for (unsigned i = 0; i < device->pci.queue_count; i++) {
        if (device->rings[i] != NULL)
            device->pci.queues[i].next = virtio_ring_base(device->rings[i]);
        free(device->rings[i]);
        device->rings[i] = NULL;
    }
}

// All devices answer in order, so what is kept is taken again from there.
static void on_note_progress(void *context)
{
    struct virtio_served *device = context;
    for (unsigned i = 0; i < device->pci.queue_count; i++) {
        if (device->rings[i] != NULL)
            device->pci.queues[i].next = device->rings[i]->next_used;
    }
}

static void on_configured(void *context)
{
    const struct virtio_served *device = context;
    device->configured(device->context);
}

static bool on_start(void *context, uint64_t features, const struct virtio_queue *queues,
                     unsigned count)
{
    struct virtio_served *device = context;
    device->features = features;
    vhost_ring_view_memory(device->ram, &device->memory);
    if (device->starting != NULL && !device->starting(device->context)) {
        on_stop(device);
        return false;
    }
    for (unsigned i = 0; i < count; i++) {
        if ((device->foreign >> i & 1) != 0)
            continue;
        if (queues[i].is_enabled && !open_ring(device, i, &queues[i])) {
            on_stop(device);
            return false;
        }
        virtio_served_postpone(device, i); // Linux's balloon kicks before it says that it is ready
    }
    return true;
}

// --- requests ------------------------------------------------------------------------------------

size_t virtio_served_read(const struct virtio_chain *chain, void *bytes, size_t capacity)
{
    size_t length = 0;
    for (unsigned i = 0; i < chain->readable_count; i++) {
        const struct iovec *part = &chain->vectors[i];
        size_t room = capacity - length, count = part->iov_len < room ? part->iov_len : room;
        memcpy((uint8_t *)bytes + length, part->iov_base, count);
        length += count;
    }
    return length;
}

size_t virtio_served_write(const struct virtio_chain *chain, const void *bytes, size_t length)
{
    size_t done = 0;
    for (unsigned i = 0; i < chain->writable_count && done < length; i++) {
        const struct iovec *part = &chain->vectors[chain->readable_count + i];
        size_t count = length - done < part->iov_len ? length - done : part->iov_len;
        memcpy(part->iov_base, (const uint8_t *)bytes + done, count);
        done += count;
    }
    return done;
}

void virtio_served_mark(const struct guest_memory *memory, const struct virtio_chain *chain)
{
    for (unsigned i = 0; i < chain->writable_count; i++) {
        const struct iovec *part = &chain->vectors[chain->readable_count + i];
        guest_memory_mark(memory, part->iov_base, part->iov_len);
    }
}

bool virtio_served_take(struct virtio_served *device, unsigned index, struct virtio_chain *chain)
{
    struct virtio_ring *ring = device->rings[index];
    if (ring == NULL)
        return false;
    do {
        if (virtio_ring_take(ring, chain)) {
            // Ahead of the writing: the log is read under the lock that is held over both.
            if (!device->writes_nothing)
                virtio_served_mark(&device->memory, chain);
            return true;
        }
    } while (ring->problem == NULL && !virtio_ring_sleep(ring));
    if (ring->problem != NULL)
        virtio_pci_break(&device->pci);
    return false;
}

void virtio_served_kicked(struct virtio_served *device, unsigned index)
{
    uint64_t count;
    struct virtio_chain chain;
    if (read(device->pci.queues[index].kick, &count, sizeof(count)) != sizeof(count) ||
        device->rings[index] == NULL)
        return;
    if ((device->pulled >> index & 1) != 0) {
        device->refilled(device->context, index);
        return;
    }
    for (unsigned i = 0; i < VIRTIO_QUEUE_SIZE_MAX; i++) {
        if (!virtio_served_take(device, index, &chain))
            return;
        int64_t written = device->answer(device->context, index, &chain);
        if (written != VIRTIO_SERVED_LATER)
            virtio_served_finish(device, index, chain.head, (uint32_t)written);
    }
    virtio_served_postpone(device, index);
}

void virtio_served_postpone(struct virtio_served *device, unsigned index)
{
    uint64_t one = 1;
    CHECK(write(device->pci.queues[index].kick, &one, sizeof(one)) == sizeof(one));
}

void virtio_served_finish(struct virtio_served *device, unsigned index, uint16_t head,
                          uint32_t written)
{
    uint64_t one = 1;
    virtio_ring_give(device->rings[index], head, written);
    if (virtio_ring_publish(device->rings[index]))
        CHECK(write(device->pci.queues[index].call, &one, sizeof(one)) == sizeof(one));
}

// --- life ----------------------------------------------------------------------------------------

bool virtio_served_init(struct virtio_served *device, const struct virtio_place *place,
                        const struct virtio_kind *kind)
{
    CHECK(kind->queue_count <= VIRTIO_SERVED_QUEUES_MAX);
    device->work =
        (struct virtio_work){device, on_start, on_stop, on_configured, on_note_progress, NULL};
    device->ram = place->ram;
    struct virtio_kind whole = *kind;
    whole.features |= BIT(VIRTIO_RING_F_EVENT_IDX) | BIT(VIRTIO_RING_F_INDIRECT_DESC);
    if (virtio_pci_init(&device->pci, place, &whole, &device->work))
        return true;
    virtio_pci_deinit(&device->pci);
    return false;
}

void virtio_served_deinit(struct virtio_served *device)
{
    virtio_pci_deinit(&device->pci);
}
