// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/engine/native/devices/cache/block_queues.h"

#include <linux/virtio_blk.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/eventfd.h>
#include <sys/param.h>

#include "hypervisor/engine/native/devices/virtio/vhost_ring.h"

// --- one request ---------------------------------------------------------------------------------

// The part that the storage has, between the tag's buffer and the guest.
static void copy_part(struct block_queues *queues, unsigned tag)
{
    const struct block_queue_request *request = &queues->requests[tag];
    uint8_t *buffer = block_buffer(&queues->storage, tag);
    uint64_t skipped = request->done_bytes, left = request->part.bytes;
    for (const struct iovec *vector = request->block.vectors; left > 0; vector++) {
        size_t at = MIN(skipped, vector->iov_len), length = MIN(vector->iov_len - at, left);
        uint8_t *guest = (uint8_t *)vector->iov_base + at;
        if (request->part.operation == BLOCK_WRITE)
            memcpy(buffer, guest, length);
        else
            guest_memory_mark(&queues->memory, memcpy(guest, buffer, length), length);
        skipped -= at;
        buffer += length;
        left -= length;
    }
}

static void submit(struct block_queues *queues, unsigned tag, struct block_request part)
{
    queues->requests[tag].part = part;
    if (part.operation == BLOCK_WRITE)
        copy_part(queues, tag);
    queues->storage.submit(queues->storage.context, tag, &part);
}

static void finish(struct block_queues *queues, unsigned tag, uint8_t status)
{
    queues->requests[tag].block.answer = status;
    queues->finished |= 1U << tag;
}

// A driver that cannot flush counts on each change being durable (virtio 1.2, 5.2.6.2).
static void proceed(struct block_queues *queues, unsigned tag)
{
    static const enum block_operation operations[] = {[VIRTIO_BLOCK_READ] = BLOCK_READ,
                                                      [VIRTIO_BLOCK_WRITE] = BLOCK_WRITE,
                                                      [VIRTIO_BLOCK_FLUSH] = BLOCK_FLUSH,
                                                      [VIRTIO_BLOCK_DISCARD] = BLOCK_DISCARD,
                                                      [VIRTIO_BLOCK_ZERO] = BLOCK_ZERO};
    const struct block_queue_request *request = &queues->requests[tag];
    const struct virtio_block_request *block = &request->block;
    enum block_operation operation = operations[block->kind];
    bool can_flush = (queues->device->accepted >> VIRTIO_BLK_F_FLUSH & 1) != 0;
    uint64_t bytes = block->length - request->done_bytes;
    if (operation == BLOCK_READ || operation == BLOCK_WRITE)
        bytes = MIN(bytes, BLOCK_BUFFER_BYTES);
    if (bytes > 0)
        submit(queues, tag,
               (struct block_request){operation, block->offset + request->done_bytes,
                                      (uint32_t)bytes, block->may_unmap});
    else if (operation == BLOCK_FLUSH || (operation != BLOCK_READ && !can_flush))
        submit(queues, tag, (struct block_request){.operation = BLOCK_FLUSH});
    else
        finish(queues, tag, VIRTIO_BLK_S_OK);
}

void block_queues_complete(struct block_queues *queues, unsigned tag, bool is_good)
{
    struct block_queue_request *request = &queues->requests[tag];
    enum block_operation operation = request->part.operation;
    if ((queues->orphaned >> tag & 1) != 0) {
        queues->orphaned &= ~(1U << tag);
        queues->busy &= ~(1U << tag);
        return;
    }
    if (is_good && (operation == BLOCK_READ || operation == BLOCK_GET_SERIAL)) {
        copy_part(queues, tag);
        request->block.written = (uint32_t)request->done_bytes + request->part.bytes;
    }
    request->done_bytes += request->part.bytes;
    if (!is_good || operation == BLOCK_FLUSH || operation == BLOCK_GET_SERIAL)
        finish(queues, tag, is_good ? VIRTIO_BLK_S_OK : VIRTIO_BLK_S_IOERR);
    else
        proceed(queues, tag);
}

// The decoder answers with data only for the serial number, which the storage knows.
static void begin(struct block_queues *queues, unsigned tag)
{
    const struct virtio_block_request *block = &queues->requests[tag].block;
    if (block->kind != VIRTIO_BLOCK_ANSWERED)
        proceed(queues, tag);
    else if (block->written > 0)
        submit(queues, tag,
               (struct block_request){.operation = BLOCK_GET_SERIAL, .bytes = block->written});
    else
        finish(queues, tag, block->answer);
}

// --- the rings -----------------------------------------------------------------------------------

static bool may_take(const struct block_queues *queues, unsigned index)
{
    const struct virtio_ring *ring = &queues->each[index].ring;
    return (queues->started >> index & 1) != 0 && ring->problem == NULL &&
           (!queues->is_draining || ring->resumed_next < ring->resumed_count);
}

// False: there is none, and the guest will kick.
static bool take_one(struct block_queues *queues, unsigned index)
{
    struct block_queue *queue = &queues->each[index];
    unsigned tag = (unsigned)__builtin_ctz(~queues->busy);
    struct block_queue_request *request = &queues->requests[tag];
    if (!may_take(queues, index) || !virtio_ring_has_more(&queue->ring))
        return false;
    cache_image_edit_queue(queues->image, index);
    bool is_taken = virtio_ring_take(&queue->ring, &request->chain);
    if (is_taken)
        queue->ring.problem = virtio_block_decode(&queues->disk, &request->chain, &request->block);
    if (queue->ring.problem != NULL)
        virtio_pci_break(queues->device);
    if (!is_taken || queue->ring.problem != NULL)
        return false;
    virtio_ring_sleep(&queue->ring); // the caller looks once more
    request->queue = index;
    request->done_bytes = 0;
    queues->busy |= 1U << tag;
    begin(queues, tag);
    return true;
}

// A write from before a reset must not land after a later one.
bool block_queues_can_take(const struct block_queues *queues)
{
    return queues->busy != UINT32_MAX && queues->orphaned == 0;
}

void block_queues_take(struct block_queues *queues)
{
    unsigned count = queues->device->queue_count;
    for (unsigned empty = 0; empty < count && block_queues_can_take(queues);)
        empty = take_one(queues, queues->next_queue++ % count) ? 0 : empty + 1;
}

static void give(struct block_queues *queues, unsigned tag)
{
    const struct block_queue_request *request = &queues->requests[tag];
    struct block_queue *queue = &queues->each[request->queue];
    *request->block.status = request->block.answer;
    guest_memory_mark(&queues->memory, request->block.status, 1);
    cache_image_edit_queue(queues->image, request->queue);
    virtio_ring_give(&queue->ring, request->chain.head, request->block.written + 1);
    queues->finished &= ~(1U << tag);
    queues->busy &= ~(1U << tag);
}

void block_queues_publish(struct block_queues *queues)
{
    while (queues->finished != 0)
        give(queues, (unsigned)__builtin_ctz(queues->finished));
    queues->overdue &= queues->busy;
    for (unsigned i = 0; i < CACHE_QUEUES; i++) {
        if ((queues->started >> i & 1) != 0 && virtio_ring_publish(&queues->each[i].ring))
            eventfd_write(queues->device->queues[i].call, 1);
    }
}

// --- life ----------------------------------------------------------------------------------------

// Each write to an eventfd is an edge: none has to be read.
static bool watch(const struct block_queues *queues, unsigned index, int operation)
{
    struct epoll_event event = {.events = EPOLLIN | EPOLLET};
    return epoll_ctl(queues->news, operation, queues->device->queues[index].kick, &event) == 0;
}

static bool start_queue(struct block_queues *queues, const struct guest_ram *ram, unsigned index)
{
    const struct virtio_pci *device = queues->device;
    struct block_queue *queue = &queues->each[index];
    struct virtio_ring_place place;
    if (!vhost_ring_find_place(ram, &device->queues[index], device->accepted, &place))
        return false;
    place.inflight = cache_image_edit_queue(queues->image, index);
    if (!virtio_ring_open(&queue->ring, &queues->memory, &place) ||
        !watch(queues, index, EPOLL_CTL_ADD))
        return false;
    queue->ring.next_available = (uint16_t)(queue->ring.next_used + queue->ring.resumed_count);
    queues->started |= 1U << index;
    return virtio_ring_sleep(&queue->ring) || eventfd_write(device->queues[index].kick, 1) == 0;
}

bool block_queues_start(struct block_queues *queues, const struct guest_ram *ram)
{
    bool is_good = true;
    vhost_ring_view_memory(ram, &queues->memory);
    for (unsigned i = 0; i < queues->device->queue_count && is_good; i++)
        is_good = !queues->device->queues[i].is_enabled || start_queue(queues, ram, i);
    if (!is_good)
        block_queues_stop(queues);
    return is_good;
}

void block_queues_stop(struct block_queues *queues)
{
    for (unsigned i = 0; i < CACHE_QUEUES; i++) {
        if ((queues->started >> i & 1) != 0)
            watch(queues, i, EPOLL_CTL_DEL);
    }
    queues->orphaned = queues->busy &= ~queues->finished;
    queues->started = queues->finished = 0;
}
