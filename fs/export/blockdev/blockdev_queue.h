// SPDX-License-Identifier: Apache-2.0
// The queue of a block export, on an I/O thread. It turns the kernel's requests into those of an
// export_queue, so they take the same fast and slow paths as a guest's.
//
//   kernel ─► held ─ survey ─► surveyed ─ admit ─► ready ─► export_request_begin ─► answer
//        └──────────────── while the queue is open ───┘
//
// A driver starts it (blockdev_driver.h). The functions here are for the export's own thread, and
// each waits for the I/O thread.
#pragma once

#include <stdbool.h>

struct blockdev_queue;

// Drains and frees the queue. What is not answered by then is left to the next worker.
void blockdev_queue_stop(struct blockdev_queue *queue);

// Serves all requests, those that were held included.
void blockdev_queue_open(struct blockdev_queue *queue);
// Holds all requests that have not begun, and waits for the others, also for those that
// the kernel has sent to the LUN by itself. Those that wait for space are
// held too.
void blockdev_queue_close(struct blockdev_queue *queue);
// Fails every request that has not begun, now and from now on: the device is being removed.
void blockdev_queue_fail_all(struct blockdev_queue *queue);

// Marks the requests that are held now. False if there are none.
bool blockdev_queue_survey(struct blockdev_queue *queue, bool *has_writes);
// Serves the marked reads and flushes if `serves_reads`, and fails the other marked requests.
void blockdev_queue_admit(struct blockdev_queue *queue, bool serves_reads);
