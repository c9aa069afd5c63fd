// SPDX-License-Identifier: Apache-2.0
// The io_uring of an I/O thread that serves block exports. The thread then sleeps in the ring,
// which also watches its epoll descriptor, so that one system call answers requests, starts
// transfers and waits.
//
// seccomp does not see what a ring does. The worker therefore makes its rings before it enters the
// sandbox, which allows no further ones, and restricts them to driver commands, reads, writes and
// polling. The helper cannot make them on demand: a ring cannot be sent over a socket.
#pragma once

#include <liburing.h>
#include <stdbool.h>
#include <stdint.h>
#include <sys/queue.h>

struct export_lane;
struct export_transfer;
struct ublk_answer;
struct ublk_ring;

// A transfer or a request without a registered buffer. Beyond the end of every ring's table.
enum { UBLK_NO_BUFFER = 1 << 14 };

// Embedded in whatever waits for a driver command.
struct ublk_fetch {
    void (*complete)(struct ublk_fetch *fetch, int result);
};

// Embedded in a queue. The kernel may complete a queue's commands after the queue has been stopped,
// so its memory can have to last as long as the ring.
struct ublk_ring_member {
    LIST_ENTRY(ublk_ring_member) link;
    void (*free)(struct ublk_ring_member *member); // if it is still a member when the ring ends
    unsigned first_buffer; // of UBLK_QUEUE_DEPTH in the ring's table, or UBLK_NO_BUFFER
};

enum { UBLK_RINGS_MAX = 8 };

// A restricted ring that is not enabled yet.
struct ublk_spare_ring {
    int descriptor; // or -errno: why there is none
    struct io_uring_params parameters;
};

// Makes one for each processor, if the kernel is recent enough for block exports. The descriptors
// stay open until the process ends or a thread adopts them.
void ublk_rings_make(struct ublk_spare_ring rings[UBLK_RINGS_MAX]);
void ublk_ring_make(struct ublk_spare_ring *spare);
// Maps the ring, and makes the calling thread its only submitter. 0 or -errno.
int ublk_ring_enable(struct ublk_spare_ring *spare, struct io_uring *uring);

// --- on the I/O thread ---------------------------------------------------------------------------

// NULL if it has none yet.
struct ublk_ring *ublk_ring_of(struct export_lane *lane);
// Makes it the thread's ring, which ends with the thread. 0 or -errno.
int ublk_ring_adopt(struct export_lane *lane, struct ublk_spare_ring *spare);

void ublk_ring_join(struct ublk_ring *ring, struct ublk_ring_member *member, bool wants_buffers);
void ublk_ring_leave(struct ublk_ring *ring, struct ublk_ring_member *member);

// Both are submitted when the thread next waits, or by ublk_ring_submit.
void ublk_ring_command(struct ublk_ring *ring, int device, unsigned command,
                       const struct ublk_answer *answer, uint64_t address,
                       struct ublk_fetch *fetch);
// The transfer has a single buffer. With a `buffer` index, the data is in that registered buffer,
// at the transfer's distance from `base`. It fails with -EAGAIN or -EOPNOTSUPP if the LUN cannot
// take it at once (rule 62).
void ublk_ring_transfer(struct ublk_ring *ring, struct export_transfer *transfer, unsigned buffer,
                        const void *base);
void ublk_ring_submit(struct ublk_ring *ring);
