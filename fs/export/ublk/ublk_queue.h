// SPDX-License-Identifier: Apache-2.0
// The queue of a ublk device, on an I/O thread. It turns the kernel's requests into those of an
// export_queue, so they take the same fast and slow paths as a guest's.
//
//   kernel ─► held ─ survey ─► surveyed ─ admit ─► ready ─► export_request_begin ─► answer ─►
//   kernel
//        └──────────────── while the queue is open ───┘
//
// The fast path moves data in one of three ways, and a request that fails in one takes the last:
//   1. io_uring, on the pages of the program that uses the device (Linux 6.16 and later);
//   2. io_uring, through a buffer;
//   3. libaio, through a buffer.
//
// The functions are for the export's own thread, and each waits for the I/O thread.
#pragma once

#include <stdbool.h>
#include <stdint.h>

struct export_queue;
struct ublk_queue;
struct ublk_spare_ring;

struct ublk_queue_config {
    struct export_queue *requests; // not started; outlives the queue
    struct ublk_spare_ring *spare; // for its thread, if that has no ring yet
    int device;                    // the UBLK_QUEUE_PREFIX node; the queue takes it
    uint64_t features;
    int attention; // an eventfd, written when a request is held
};

// Fetches all tags. The queue starts closed. 0 or -errno.
int ublk_queue_start(const struct ublk_queue_config *config, struct ublk_queue **out);
// Drains and frees the queue. What is not answered by then is left to the next worker.
void ublk_queue_stop(struct ublk_queue *queue);

// Serves all requests, those that were held included.
void ublk_queue_open(struct ublk_queue *queue);
// Holds all requests that have not begun, and waits for the others. Those that wait for space are
// held too.
void ublk_queue_close(struct ublk_queue *queue);
// Fails every request that has not begun, now and from now on: the device is being removed.
void ublk_queue_fail_all(struct ublk_queue *queue);

// Marks the requests that are held now. False if there are none.
bool ublk_queue_survey(struct ublk_queue *queue, bool *has_writes);
// Serves the marked reads and flushes if `serves_reads`, and fails the other marked requests.
void ublk_queue_admit(struct ublk_queue *queue, bool serves_reads);
