// SPDX-License-Identifier: Apache-2.0
#include "fs/export/ublk/ublk_queue.h"

#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <unistd.h>

#include "base/memory.h"
#include "base/text.h"
#include "fs/export/blockdev/blockdev_transport.h"
#include "fs/export/ublk/ublk_abi.h"
#include "fs/export/ublk/ublk_control.h"
#include "fs/export/ublk/ublk_ring.h"

static_assert((int)UBLK_QUEUE_DEPTH == (int)BLOCKDEV_QUEUE_DEPTH, "a slot for each tag");

// The block layer refuses RWF_NOWAIT for a transfer that it would have to split for the LUN.
enum { TRANSFER_BYTES_MAX = 256 << 10 };
enum { DESCRIPTIONS_BYTES = UBLK_QUEUE_DEPTH * sizeof(struct ublk_request) };

struct tag {
    struct ublk_fetch fetch; // first
    struct blockdev_slot *slot;
};

struct ublk_queue {
    struct blockdev_queue common; // first
    struct ublk_ring_member member;
    struct ublk_ring *ring;
    int device;
    struct ublk_request *descriptions; // the kernel's, read-only
    bool registers_pages;
    bool avoids_ring;     // the LUN does not support RWF_NOWAIT
    unsigned fetch_count; // commands that the kernel has not completed
    struct tag tags[UBLK_QUEUE_DEPTH];
};

static struct ublk_queue *queue_of(const struct blockdev_slot *slot)
{
    return (struct ublk_queue *)slot->queue;
}

static unsigned buffer_index(const struct blockdev_slot *slot)
{
    unsigned first = queue_of(slot)->member.first_buffer;
    return first == UBLK_NO_BUFFER ? first : first + blockdev_slot_tag(slot);
}

// --- data ----------------------------------------------------------------------------------------

static int copy_data(const struct blockdev_slot *slot)
{
    size_t length = slot->block.length;
    off_t offset = ublk_data_offset(blockdev_slot_tag(slot));
    int device = queue_of(slot)->device;
    ssize_t copied = slot->block.kind == VIRTIO_BLOCK_WRITE
                         ? pread(device, slot->buffer, length, offset)
                         : pwrite(device, slot->buffer, length, offset);
    return copied == (ssize_t)length ? 0 : -EIO;
}

static void submit(struct export_request *request, struct export_transfer *transfer)
{
    struct blockdev_slot *slot = blockdev_slot_of(request);
    slot->is_retried |= queue_of(slot)->avoids_ring && slot->buffer != NULL;
    if (slot->is_retried)
        export_lane_submit(request->queue->lane, transfer);
    else
        ublk_ring_transfer(queue_of(slot)->ring, transfer,
                           slot->buffer == NULL ? buffer_index(slot) : UBLK_NO_BUFFER,
                           slot->vector.iov_base);
}

// A transfer that must not wait may also be cut short, which arrives here as EIO.
static bool retry(struct export_request *request, int error)
{
    struct blockdev_slot *slot = blockdev_slot_of(request);
    if (slot->is_retried || (error != -EAGAIN && error != -EOPNOTSUPP && error != -EINVAL &&
                             error != -EINTR && error != -EIO))
        return false;
    queue_of(slot)->avoids_ring |= error == -EOPNOTSUPP;
    blockdev_queue_repeat(request);
    return true;
}

// --- requests and answers ------------------------------------------------------------------------

static void fetch(struct blockdev_slot *slot, unsigned command, int result)
{
    struct ublk_queue *queue = queue_of(slot);
    const struct ublk_answer answer = {.tag = blockdev_slot_tag(slot), .result = result};
    uint64_t address = queue->registers_pages ? buffer_index(slot) | UBLK_BUFFER_FALLBACK : 0;
    queue->fetch_count++;
    ublk_ring_command(queue->ring, queue->device, command, &answer, address,
                      &queue->tags[answer.tag].fetch);
}

static void answer(struct blockdev_slot *slot, int error)
{
    fetch(slot, UBLK_COMMIT_AND_FETCH,
          error == 0 && blockdev_slot_has_data(slot) ? (int)slot->block.length : error);
}

static enum virtio_block_kind kind_of(uint32_t operation)
{
    switch (operation) {
    case UBLK_OPERATION_READ:
        return VIRTIO_BLOCK_READ;
    case UBLK_OPERATION_WRITE:
        return VIRTIO_BLOCK_WRITE;
    case UBLK_OPERATION_FLUSH:
        return VIRTIO_BLOCK_FLUSH;
    case UBLK_OPERATION_DISCARD:
        return VIRTIO_BLOCK_DISCARD;
    case UBLK_OPERATION_ZERO:
        return VIRTIO_BLOCK_ZERO;
    default:
        return VIRTIO_BLOCK_ANSWERED;
    }
}

static void receive(struct blockdev_slot *slot)
{
    const struct ublk_queue *queue = queue_of(slot);
    const struct ublk_request *description = &queue->descriptions[blockdev_slot_tag(slot)];
    uint32_t flags = description->operation_and_flags;
    struct virtio_block_request block = {.kind = kind_of(flags & UBLK_OPERATION_MASK),
                                         .may_unmap = (flags & UBLK_REQUEST_NO_UNMAP) == 0};
    if (block.kind != VIRTIO_BLOCK_FLUSH) {
        block.offset = description->first_sector << UBLK_SECTOR_SHIFT;
        block.length = (uint64_t)description->sectors << UBLK_SECTOR_SHIFT;
    }
    const struct blockdev_origin origin = {
        .sender = block.kind == VIRTIO_BLOCK_WRITE ? EXPORT_SENDER_UNKNOWN : EXPORT_SENDER_PROGRAM,
        .has_pages = queue->registers_pages && !queue->avoids_ring &&
                     (flags & UBLK_REQUEST_UNREGISTERED) == 0};
    blockdev_queue_receive(slot, &block, &origin);
}

// A command fails when the device is stopped.
static void on_fetched(struct ublk_fetch *fetched, int result)
{
    struct blockdev_slot *slot = ((struct tag *)fetched)->slot;
    struct ublk_queue *queue = queue_of(slot);
    bool is_stopped = queue->common.requests == NULL;
    queue->fetch_count--;
    if (!is_stopped && result >= 0) {
        receive(slot);
    } else if (is_stopped && result < 0 && queue->fetch_count == 0) {
        ublk_ring_leave(queue->ring, &queue->member);
        free(queue);
    }
}

// --- life ----------------------------------------------------------------------------------------

static void free_queue(struct ublk_ring_member *member)
{
    free((char *)member - offsetof(struct ublk_queue, member));
}

// If the device stays, so do its commands and buffers, and the queue's memory lasts with the ring.
static void stop(struct blockdev_queue *common)
{
    struct ublk_queue *queue = (struct ublk_queue *)common;
    ublk_ring_submit(queue->ring);
    munmap(queue->descriptions, DESCRIPTIONS_BYTES);
    close(queue->device);
    common->requests = NULL;
    if (queue->fetch_count == 0 && common->is_failing) {
        ublk_ring_leave(queue->ring, &queue->member);
        free(queue);
    }
}

struct ring_search {
    const struct blockdev_queue_config *config;
    struct ublk_ring *ring;
    int result;
};

static bool find_ring_step(void *argument)
{
    struct ring_search *search = argument;
    struct export_lane *lane = search->config->requests->lane;
    if (ublk_ring_of(lane) == NULL)
        search->result = ublk_ring_adopt(lane, search->config->spare);
    search->ring = ublk_ring_of(lane);
    return true;
}

// In one system call: Linux 6.12 cannot recover a device whose server died between two fetches.
static bool start_step(void *argument)
{
    struct ublk_queue *queue = argument;
    ublk_ring_join(queue->ring, &queue->member, queue->registers_pages);
    ublk_ring_submit(queue->ring);
    for (unsigned tag = 0; tag < UBLK_QUEUE_DEPTH; tag++) {
        queue->tags[tag] =
            (struct tag){.fetch.complete = on_fetched, .slot = &queue->common.slots[tag]};
        fetch(&queue->common.slots[tag], UBLK_FETCH, 0);
    }
    ublk_ring_submit(queue->ring);
    return true;
}

int ublk_queue_start(const struct blockdev_queue_config *config, struct blockdev_queue **out)
{
    static const struct blockdev_transport transport = {.submit = submit,
                                                        .retry = retry,
                                                        .transfer_bytes_max = TRANSFER_BYTES_MAX,
                                                        .copy = copy_data,
                                                        .answer = answer,
                                                        .stop = stop};
    struct ring_search search = {.config = config};
    TEXT(path, 32);
    text_add(&path, UBLK_QUEUE_PREFIX "%u", config->number);
    int device = open(path.bytes, O_RDWR | O_CLOEXEC);
    if (device < 0)
        return -errno;
    export_lane_call(config->requests->lane, find_ring_step, &search);
    int result = search.result;
    void *descriptions =
        result == 0 ? mmap(NULL, DESCRIPTIONS_BYTES, PROT_READ, MAP_SHARED, device, 0) : MAP_FAILED;
    if (descriptions == MAP_FAILED) {
        result = result != 0 ? result : -errno;
        close(device);
        return result;
    }
    struct ublk_queue *queue = memory_new(sizeof(*queue));
    queue->member.free = free_queue;
    queue->ring = search.ring;
    queue->device = device;
    queue->descriptions = descriptions;
    queue->registers_pages = (config->features & UBLK_FEATURE_AUTO_BUFFER) != 0;
    blockdev_queue_init(&queue->common, &transport, config->requests, config->attention);
    export_lane_call(config->requests->lane, start_step, queue);
    *out = &queue->common;
    return 0;
}
