// SPDX-License-Identifier: Apache-2.0
// A small vhost-user front end: the part of a hypervisor and its guest's driver that talks to an
// exported disk. Tests and the benchmark drive the daemon with it, and hostile tests write into its
// rings as a guest could.
//
//   front_open ─► connect, features, memory ─► front_start: rings
//   front_submit ... front_kick ─► front_wait ─► front_reap ─► one completion at a time
//
// A request has a slot of its queue: a table of indirect descriptors (header, data, status) and a
// buffer in memory that is shared with the back end. A queue belongs to one thread at a time. What
// goes wrong in the protocol ends the program with a message, unless `may_fail` is set.
#pragma once

#include <linux/virtio_blk.h>
#include <linux/virtio_ring.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

enum { FRONT_QUEUES_MAX = 8, FRONT_SLOTS_MAX = 256 };

struct front_options {
    const char *path;    // of the socket
    unsigned queues;     // 1 to FRONT_QUEUES_MAX
    unsigned slots;      // requests in flight a queue: a power of two
    size_t buffer_bytes; // of each request
    bool may_fail;       // front_ask returns false when the back end has hung up
    bool is_direct;      // no indirect descriptors
    uint64_t features;   // not to be asked for, though offered

    uint16_t announced_size; // of a ring, for the inflight region; 0: the true size
};

struct front_queue {
    struct front *front;
    unsigned index;
    struct vring_desc *descriptors;
    struct vring_avail *available;
    struct vring_used *used;
    uint16_t next_available, next_used;
    int kick, call;
    uint64_t free_slots[FRONT_SLOTS_MAX / 64];
    uint64_t kicks; // that were needed
};

struct front {
    struct front_options options;
    int socket;
    int memory_descriptor;
    uint8_t *memory;
    size_t memory_bytes, queue_bytes;
    uint64_t features, protocol_features;
    int inflight_descriptor;
    uint64_t inflight_bytes;
    uint16_t inflight_size;
    struct virtio_blk_config config;
    struct front_queue queues[FRONT_QUEUES_MAX];
};

struct front_request {
    uint32_t type;   // VIRTIO_BLK_T_*
    uint64_t sector; // of 512 bytes
    size_t length;   // of the data
};

// Connects and negotiates; the configuration is read. NULL if `may_fail` and it did not work.
struct front *front_open(const struct front_options *options);
// Gives the rings to the back end.
void front_start(struct front *front);
// Takes them back, with nothing in flight any more.
void front_stop(struct front *front);
// The back end has died: connects to the one that has taken its place, and the rings go on where
// they were. False: there is none yet, or it has hung up again. Needs `may_fail`.
bool front_resume(struct front *front);
// Whether the back end is still there.
bool front_is_alive(const struct front *front);
void front_close(struct front *front);

// One message: `payload` of `size` bytes with `descriptor` (-1: none); with `answer` its payload of
// `answer_bytes` is taken, and *answer_descriptor if one came (may be NULL). False: the other side
// hung up.
bool front_ask(struct front *front, uint32_t request, const void *payload, uint32_t size,
               int descriptor, void *answer, uint32_t answer_bytes, int *answer_descriptor);
// The address by which the back end's guest knows `pointer` into the memory.
uint64_t front_guest_address(const struct front *front, const void *pointer);

// A slot that is free; -1: none.
int front_take_slot(struct front_queue *queue);
void *front_buffer(struct front_queue *queue, int slot);
// Offers the request in the ring; the back end hears of it at the next front_kick.
void front_submit(struct front_queue *queue, int slot, const struct front_request *request);
void front_kick(struct front_queue *queue);
// A completed request: its slot, which is free again, and in *status VIRTIO_BLK_S_*. -1: none.
int front_reap(struct front_queue *queue, uint8_t *status);
// Sleeps until something has completed. False: not within `timeout_ms`, or the back end is gone.
bool front_wait(struct front_queue *queue, int timeout_ms);
// All of it for one request: its status. The buffer of slot 0 is used; nothing else is in flight.
uint8_t front_do(struct front_queue *queue, const struct front_request *request);
