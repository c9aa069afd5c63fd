// SPDX-License-Identifier: Apache-2.0
// Requests for which the volume has no space, or their file's owner no quota. virtio has no status
// that tells a guest so: an error would make it give its file system up. So the request is kept,
// and the guest waits as for a slow disk, while its other requests and other guests go on:
//
//   core: no space ─► lane: keeps the request, without a buffer ─ half a second ─► core: is there
//         more than before, or was it long ago? tries it ─► done: the next one ─► ...
//
// On the lane's thread.
#pragma once

#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>

struct export_disk;
struct export_queue;
struct export_request;

// Whether a write may fail for lack of space (rule 97).
enum export_sender {
    EXPORT_SENDER_PROGRAM, // gets the error, and can repeat the write
    EXPORT_SENDER_CACHE,   // has acknowledged the data, and would drop it
    EXPORT_SENDER_UNKNOWN, // the write waits while the front finds out
};

// Of a disk. Any thread reads it.
struct export_space {
    bool is_of_lun;                   // a thin LUN's, which tells lanes that it has none
    atomic_bool is_waited_for;        // false: requests of programs fail, also waiting ones
    _Atomic uint64_t fails_until_ms;  // of CLOCK_MONOTONIC: until then all fail, cached ones too
    atomic_uint waiting_count;        // requests, of all queues
    _Atomic uint64_t waiting_since_s; // of CLOCK_REALTIME: when the first of these began to
    // The first one has begun to wait, or the last one waits no more. May be NULL.
    void (*changed)(struct export_disk *disk);
};

void export_space_init(struct export_queue *queue);
// Whether `error`, of an operation, means that space would help.
bool export_space_is_missing(int64_t error);
// Any thread. Whether the request waits until there is space, however long that takes.
bool export_space_is_awaited(const struct export_request *request);
// Any thread. For so long, each write that finds no space fails, also one that waits (rule 162).
void export_space_give_up(struct export_space *space, uint64_t duration_ms);
// The core has found no space for the request: true when it is kept, and tried again later.
bool export_space_wait(struct export_request *request);
// The first waiting request is tried without the usual pause.
void export_space_try_now(struct export_queue *queue);
// The request is none any more: if it has waited, the next one is tried.
void export_space_leave(struct export_request *request);
// Before the queue stops: what waits is left to the inflight region, so that the front end finds it
// in the next life of the ring; without one, or if `is_moved`, the guest gets an error. The region
// does not go with a guest that moves.
void export_space_stop(struct export_queue *queue, bool is_moved);
