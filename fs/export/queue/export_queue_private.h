// SPDX-License-Identifier: Apache-2.0
// What export_queue.c, export_request.c and a front end share: the queue as its lane sees it.
#pragma once

#include "base/block/io_meter.h"
#include "fs/export/queue/export_queue.h"

enum { EXPORT_PIECES_MAX = 32 }; // extents that one request may touch on the lane

// A source of requests that takes the place of the virtio ring
// (fs/export/blockdev/blockdev_queue.c). Its vectors need not be backed by memory until `load`.
struct export_front {
    // In the place of export_lane_submit.
    void (*submit)(struct export_request *request, struct export_transfer *transfer);
    // A transfer has failed. True if the front has put the request back, to begin it again.
    bool (*retry)(struct export_request *request, int error);
    // Before the vectors are read or written, by the core or for a first write: 0 or -errno.
    int (*load)(struct export_request *request);
    // 0, -ENOSPC or -EIO. The request has been put back. Also called when the queue is broken.
    void (*answer)(struct export_request *request, int error);
    // A write of EXPORT_SENDER_UNKNOWN has begun a wait for space.
    void (*ask_for_sender)(struct export_request *request);
    uint64_t transfer_bytes_max; // a longer request is cut into pieces
};

struct export_queue {
    struct export_source source; // first
    struct export_disk *disk;
    struct export_lane *lane;
    struct export_front *front; // NULL: the ring. Otherwise only the ring's `problem` is used.
    struct virtio_ring ring;
    struct guest_memory const *memory;
    int kick, call;
    bool is_started, is_stopping;
    bool writes_through;
    bool is_catching_up;             // it stops once the requests of an earlier worker are taken
    unsigned in_flight;              // taken and not given back
    unsigned forwarded_count;        // of these, in the core's hands
    bool is_held_back;               // until one of those returns
    struct export_request *requests; // as many as the ring has entries
    struct export_request *unused;   // of these
    // One for each of `requests`. The core reads the first `wait_count` at any time, so they stay
    // from the first start until the queue is freed.
    struct lane_wait *waits;
    atomic_uint wait_count;
    struct export_source space_source;
    TAILQ_HEAD(, export_request) waiting; // for space, and not in the core's hands
    unsigned waiting_count;               // those in its hands included
    struct lane_counters counters;
    struct share_meter meter;
    struct lun_meter *lun_meter; // the lane's; NULL: the disk is not on the volume
    struct io_meter io_meter;
};

// In the place of export_queue_start and export_queue_stop, for a front with at most `depth`
// requests. `turn` serves the queue's source.
void export_queue_attach(struct export_queue *queue, struct export_front *front,
                         enum export_turn (*turn)(struct export_source *source), unsigned depth);
void export_queue_detach(struct export_queue *queue);

// All others on the lane's thread.

// For a front: an unused request, which is in flight from now on.
struct export_request *export_queue_take_request(struct export_queue *queue, unsigned depth);

// While the disk's I/O control is on, for a queue with a request to serve. False: the disk has used
// its share, and the queue rests until its turn.
bool export_queue_await_turn(struct export_queue *queue);

// Before a request is taken. True: the core has enough of them, and the queue gets its next turn
// when one of its own returns (rule 72).
bool export_queue_hold_back(struct export_queue *queue);

// 0 unless it is a read or a write.
uint64_t export_request_data_bytes(const struct export_request *request);
// Does what a request asks for, and answers it now or later.
void export_request_begin(struct export_request *request);
// Does the rest of one that has found no space.
void export_request_again(struct export_request *request);
// `status`: VIRTIO_BLK_S_*; `written` bytes of the guest's buffers were filled.
void export_request_answer(struct export_request *request, uint8_t status, uint32_t written);
// It is none any more; its place is free for another one.
void export_request_put_back(struct export_request *request);
// The guest is cut off: nothing more of the queue is served or answered. `why`: a constant
// sentence.
void export_queue_break(struct export_queue *queue, const char *why);
