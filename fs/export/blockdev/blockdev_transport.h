// SPDX-License-Identifier: Apache-2.0
// The side of blockdev_queue.h that faces a driver. Everything here runs on the I/O thread.
#pragma once

#include "fs/export/blockdev/blockdev_queue.h"
#include "fs/export/queue/export_queue_private.h"

enum { BLOCKDEV_QUEUE_DEPTH = 128, BLOCKDEV_SECTOR_BYTES = 512 };

// What a driver knows of a request besides its range.
struct blockdev_origin {
    enum export_sender sender;
    bool is_other_writer; // see blockdev_queue_open
    bool is_unlocked;     // a read whose sender cannot have QEMU's write lock
    bool has_pages; // the transport can transfer these pages, so the fast path needs no buffer
    struct pass_routes *routes; // that want to know if it lies in a hole; may be NULL
};

// One tag of the device.
struct blockdev_slot {
    struct blockdev_queue *queue;
    TAILQ_ENTRY(blockdev_slot) link;
    struct virtio_block_request block;
    struct iovec vector;
    void *buffer; // NULL: the data is only in the kernel's pages
    struct blockdev_origin origin;
    bool is_surveyed; // by blockdev_queue_survey_space
    bool is_retried;  // it has begun before, and has been charged to the limits
};

TAILQ_HEAD(blockdev_slots, blockdev_slot);

struct blockdev_transport {
    // As in struct export_front.
    void (*submit)(struct export_request *request, struct export_transfer *transfer);
    bool (*retry)(struct export_request *request, int error);
    uint64_t transfer_bytes_max;
    // Between the slot's buffer and the kernel's pages: 0 or -errno.
    int (*copy)(const struct blockdev_slot *slot);
    void (*answer)(struct blockdev_slot *slot, int error);
    // See blockdev_queue_open. May be NULL.
    void (*expect_writer)(struct blockdev_queue *queue, pid_t writer);
    // While this is on, the kernel finds out `is_unlocked`, and transfers no other read by itself.
    // May be NULL.
    void (*check_readers)(struct blockdev_queue *queue, bool is_on);
    // Makes the kernel stop its own transfers, and is called until it returns true. May be NULL.
    bool (*quiesce)(struct blockdev_queue *queue);
    // The queue is closed and has no request in flight. Frees it, now or later.
    void (*stop)(struct blockdev_queue *queue);
};

// Embedded in the driver's queue, which is zeroed.
struct blockdev_queue {
    struct export_front front; // first
    const struct blockdev_transport *transport;
    struct export_queue *requests; // NULL once it is stopped
    int attention;
    bool is_open, is_failing;
    enum blockdev_admission lasting; // of the requests to come while it is closed
    struct blockdev_slots held, surveyed, ready;
    struct blockdev_slot slots[BLOCKDEV_QUEUE_DEPTH];
};

// On the export's own thread, before the first request.
void blockdev_queue_init(struct blockdev_queue *queue, const struct blockdev_transport *transport,
                         struct export_queue *requests, int attention);
// The kernel has a new request for this slot. Of `block`, only the kind, the range and `may_unmap`
// count.
void blockdev_queue_receive(struct blockdev_slot *slot, const struct virtio_block_request *block,
                            const struct blockdev_origin *origin);
// Whether such a request is served without being held.
bool blockdev_queue_admits(const struct blockdev_queue *queue, enum virtio_block_kind kind,
                           const struct blockdev_origin *origin);
// For a transport's `retry`: the request begins again, with a buffer and a new lease check.
void blockdev_queue_repeat(struct export_request *request);

static inline struct blockdev_slot *blockdev_slot_of(const struct export_request *request)
{
    return &((struct blockdev_queue *)request->queue->front)->slots[request->chain.head];
}

static inline uint16_t blockdev_slot_tag(const struct blockdev_slot *slot)
{
    return (uint16_t)(slot - slot->queue->slots);
}

static inline bool blockdev_slot_has_data(const struct blockdev_slot *slot)
{
    return slot->block.kind == VIRTIO_BLOCK_READ || slot->block.kind == VIRTIO_BLOCK_WRITE;
}
