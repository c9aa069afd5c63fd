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
#include <sys/types.h>

struct blockdev_queue;

// Drains and frees the queue. What is not answered by then is left to the next worker.
void blockdev_queue_stop(struct blockdev_queue *queue);

// Serves all requests, those that were held included. Unless `writer` is 0, uncached changes by
// other processes are held until they are marked, if the driver can tell them apart. It goes on
// telling them apart until the next call, also without a worker.
void blockdev_queue_open(struct blockdev_queue *queue, pid_t writer);
// Holds all requests that have not begun, and waits for the others, also for those that
// the kernel has sent to the LUN by itself. Those that wait for space are
// held too.
void blockdev_queue_close(struct blockdev_queue *queue);
// Fails every request that has not begun, now and from now on: the device is being removed.
void blockdev_queue_fail_all(struct blockdev_queue *queue);

// Marks the requests that are held now. False if there are none.
bool blockdev_queue_survey(struct blockdev_queue *queue, bool *has_writes);

enum blockdev_admission {
    BLOCKDEV_ADMIT_NONE,
    // Reads whose sender the driver has found to have no write lock, also those to come.
    BLOCKDEV_ADMIT_UNLOCKED_READS,
    BLOCKDEV_ADMIT_READS,     // those, and the other marked reads and flushes
    BLOCKDEV_ADMIT_ALL_READS, // and all that are to come
};
// Serves these of the marked requests, and fails the others. Those to come are served until the
// queue is closed.
void blockdev_queue_admit(struct blockdev_queue *queue, enum blockdev_admission admitted);

// Marks the writes that wait for space only because their sender is unknown. False if there are
// none.
bool blockdev_queue_survey_space(struct blockdev_queue *queue);
// The marked ones go on waiting if they `may_be_cached`. Otherwise they fail.
void blockdev_queue_judge_space(struct blockdev_queue *queue, bool may_be_cached);
