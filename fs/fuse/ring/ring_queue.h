// SPDX-License-Identifier: Apache-2.0
// One of the kernel's request queues and the thread that serves it. A request occupies an entry
// until it is answered. Only the queue's thread may use the ring, so other threads leave their
// answers in a list.
//
// The data of a zero-copy request stays in the caller's pages, which only operations of the ring
// can reach. If the daemon must see or supply that data, it passes through a pipe.
#pragma once

#include <stdbool.h>
#include <stdint.h>
#include <sys/queue.h>
#include <sys/uio.h>

#include "fs/fuse/ring/ring_abi.h"
#include "fs/lanes/lane_wait.h"

struct ring_parts;
struct ring_queue;

struct ring_entry {
    struct ring_headers headers;
    struct ring_queue *queue;
    // The queue's:
    struct iovec parts[2];
    struct ring_entry *next_answered;
    void *read_data; // the answer to a zero-copy READ
    bool is_transferring, is_lock_wait;
    // The owner's:
    LIST_ENTRY(ring_entry) awaited;
    TAILQ_ENTRY(ring_entry) job;
    uint64_t unique, barrier, volume_offset;
    struct lane_wait wait;
};

// Both are called on the queue's thread, and must not wait for the LUN or for another request.
struct ring_owner {
    void (*serve)(void *context, struct ring_entry *entry);
    void (*transferred)(void *context, struct ring_entry *entry, int result);
    void *context;
};

// After ring_add_queues. Returns when the kernel has the entries. 0 or -errno.
int ring_queue_start(struct ring_parts *parts, int channel, uint16_t number,
                     struct ring_owner owner, struct ring_queue **out);
// Waits for the transfers, and ends the thread. Later answers are dropped.
void ring_queue_stop(struct ring_queue *queue);
void ring_queue_free(struct ring_queue *queue);

// Any thread. Barrier numbers grow. When one has been passed, the owner has been given all requests
// that the kernel had handed out when it was set, and the kernel has all earlier answers.
void ring_queue_set_barrier(struct ring_queue *queue, uint64_t barrier);
uint64_t ring_queue_passed_barrier(const struct ring_queue *queue);
struct ring_entry *ring_queue_entry(struct ring_queue *queue, uint32_t index);

static inline bool ring_entry_is_zero_copy(const struct ring_entry *entry)
{
    return (entry->headers.flags & RING_ENTRY_ZERO_COPY) != 0;
}

// --- the queue's thread --------------------------------------------------------------------------

// Starts the whole transfer of a zero-copy READ or WRITE. It fails if the LUN cannot take it at
// once (rule 62).
void ring_entry_transfer(struct ring_entry *entry, int lun, uint64_t offset);
// Answers that all of it was transferred.
void ring_entry_answer_transfer(struct ring_entry *entry);
// Makes the data of a zero-copy WRITE its payload. False: the request was answered with EIO.
bool ring_entry_fetch_data(struct ring_entry *entry);

// --- the thread that has the request -------------------------------------------------------------

// Writes the request as /dev/fuse would deliver it: headers.in.len bytes.
void ring_entry_assemble(const struct ring_entry *entry, void *request);
// `error` is 0 or negative. The body is copied, and the entry is no longer the caller's.
void ring_entry_answer(struct ring_entry *entry, int error, const struct iovec *body, int count);
