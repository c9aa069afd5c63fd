// SPDX-License-Identifier: Apache-2.0
// One queue of an exported disk, on its lane: from the guest's ring to the LUN and back.
//
//   ring ─► decode ─► pass valid, written extents, whole sectors? ─► libaio from and to the
//             │                      │ no                            guest's own memory ─► ring
//             │ answered             ▼
//             ▼                  the core, through a buffer (fs/export/export_core.c) ─► ring
//
// As lane.h for FUSE, but that nobody waits: the pass is left when the transfer has completed.
#pragma once

#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>

#include "base/runtime/environment_event.h"
#include "base/virtio/virtio_block.h"
#include "base/virtio/virtio_ring.h"
#include "fs/export/queue/export_lane.h"
#include "fs/export/queue/export_limit.h"
#include "fs/export/queue/export_space.h"
#include "fs/export/shares/share_pace.h"
#include "fs/lanes/first_writes.h"
#include "fs/lanes/lane.h"

struct data_piece;
struct export_queue;
struct export_request;
struct io_buffers;
struct io_meter;
struct pass;
struct pass_routes;
struct vhd_map;

// What lanes know of a disk. Constant while a queue is served, but for its size, which may grow.
struct export_disk {
    const struct lane_volume *volume;
    struct pass *pass;
    struct io_buffers *buffers;
    const struct vhd_map *map;    // where the file has the disk's bytes; NULL: at the same offset
    atomic_bool may_write_mapped; // the image is ready for writes in place
    atomic_bool is_standby;       // another node may own the disk: no queue is started
    atomic_bool takes_errands;    // the core can write without having the data
    struct virtio_block_disk block;
    struct export_limit limit;
    struct share_pace pace;
    struct export_space space;
    // On a lane's thread. Hands a request to the core, which returns it with export_request_return.
    void (*forward)(struct export_request *request);
    // Any thread. Whether what lanes wrote would be found by the next daemon, if this one died now.
    // NULL: always.
    bool (*is_settled)(const struct export_disk *disk);
    // On the server's thread: the queue with this index is started for the first time.
    void (*make_queue)(struct export_disk *disk, unsigned index);
    // The guest must be cut off, for a constant reason: nothing more of this queue is served.
    void (*broken)(struct export_disk *disk, const char *why);
};

// What the core has the lane do for a write whose buffer is not filled. It waits meanwhile.
struct export_errand {
    const struct data_piece *pieces; // adjacent in the buffer, to be written from the sender's
                                     // memory; NULL: fill the buffer
    size_t piece_count;
    int result;
    void (*done)(struct export_errand *errand); // on the lane's thread
};

struct export_request {
    struct environment_post to_core;
    struct export_post to_lane;
    struct export_queue *queue;
    struct export_disk *disk; // the queue's
    struct export_request *next_unused;
    struct lane_wait *wait; // the queue's
    struct virtio_block_request block;
    enum virtio_block_kind asked;    // block.kind at first: a write may go on as a flush
    struct export_transfer transfer; // the one of most requests
    uint64_t volume_offset;          // where that one goes
    struct export_pieces *pieces;    // those of the others
    unsigned transfer_count;         // under way
    int error;
    struct pass_routes *routes; // that want to know if it lies in a hole; may be NULL

    // Of a first write on the I/O thread, whose data is in `buffer` if it has a checksum:
    struct first_write first_write;
    uint32_t checksum;

    // In the core's hands, a step of at most LANE_TRANSFER_BYTES_MAX at a time:
    void *buffer; // aligned, with a block around it; NULL: no data
    size_t step_bytes;
    bool is_unfilled;             // the buffer of a write
    bool is_borrowed;             // the buffer is the front's
    struct export_errand *errand; // NULL: none is in progress
    uint64_t done;                // bytes of earlier steps
    int64_t result; // of this step: bytes, or a negative error; -ENOTCONN: nobody is to answer

    // Without space (fs/export/queue/export_space.h):
    bool is_waiting;
    _Atomic enum export_sender sender;
    TAILQ_ENTRY(export_request) waiting;
    uint64_t refused_free_blocks, refused_until_ns; // the core's: when to try again

    struct virtio_chain chain; // last: it is large, and most requests touch only its beginning
};

// The core's thread: `request->result` is set.
void export_request_return(struct export_request *request);
// The core's thread. `errand` stays in place until it is done.
void export_request_send_on_errand(struct export_request *request, struct export_errand *errand);

// `lane` and `disk` outlive the queue. Never NULL.
struct export_queue *export_queue_new(struct export_disk *disk, struct export_lane *lane);
// Stopped.
void export_queue_free(struct export_queue *queue);

// From any thread but the lane's and the core's; each waits for the lane.

// Serves the ring from now on. NULL, or why not. `kick` and `call` stay the caller's, and open;
// `call` may be -1. `writes_through`: the driver cannot flush, so a write is answered only when it
// is durable (virtio 1.2, 5.2.6.2).
const char *export_queue_start(struct export_queue *queue, const struct guest_memory *memory,
                               const struct virtio_ring_place *place, int kick, int call,
                               bool writes_through);
enum export_stop {
    EXPORT_STOP_PAUSED,   // the front end that is there lets it go on at once
    EXPORT_STOP_RETURNED, // it takes the ring back; perhaps the guest moves
    // It has gone, and the guest gets no more answers: it may have been told already that there was
    // none.
    EXPORT_STOP_GONE,
};
// Takes no more requests, waits for those under way, but for those that wait for space, and returns
// where the next one stands in the ring. Nobody looks at the guest's memory after it.
uint16_t export_queue_stop(struct export_queue *queue, enum export_stop how);
bool export_queue_is_started(const struct export_queue *queue);
void export_queue_set_call(struct export_queue *queue, int call);

// Any thread.
const struct lane_counters *export_queue_counters(const struct export_queue *queue);
// The answered reads, writes and flushes, on the fast and on the slow path.
const struct io_meter *export_queue_io_meter(const struct export_queue *queue);
const struct share_meter *export_queue_meter(const struct export_queue *queue);

// The core's thread: each request that was taken from the ring and is not answered yet.
void export_queue_visit_waits(struct export_queue *queue, uint64_t boot_ns,
                              request_wait_visit *visit, void *context);
