// SPDX-License-Identifier: Apache-2.0
// The mount option `uring`: requests arrive through io_uring, in one queue for each CPU (rule 64).
//
//   queue's thread ─┬─ zero-copy READ or WRITE that the grant allows ─► LUN ─► answer
//                   ├─ other READ or WRITE ─► I/O thread ─► the usual handlers
//                   └─ anything else ─► the usual handlers
//
// INTERRUPT, FORGET and notifications still use /dev/fuse.
#pragma once

#include <stdbool.h>
#include <stdint.h>
#include <sys/types.h>
#include <sys/uio.h>

#include "fs/volume/request_wait.h"

struct fuse_ring;
struct fuse_server;
struct fuse_server_counters;

// Fewer than a queue has entries.
enum { FUSE_RING_BACKGROUND_MAX = 2048 };

struct fuse_ring *fuse_ring_new(struct fuse_server *server);
// Before any other thread reads /dev/fuse: answers INIT and starts to serve. 0 or -errno.
int fuse_ring_start(struct fuse_ring *ring);
// When the connection has ended: waits until every request is answered or forwarded.
void fuse_ring_stop(struct fuse_ring *ring);
// Stops it if necessary. NULL is allowed.
void fuse_ring_free(struct fuse_ring *ring);

// Any thread, as all that follow. Takes an answer as libfuse writes it, and returns its length.
// 0: the request did not come through a queue.
ssize_t fuse_ring_answer(struct fuse_ring *ring, const struct iovec *parts, int count);

// Once a barrier has been passed, the kernel has all earlier answers, and each request that it had
// handed out is answered or forwarded, or is an asynchronous direct transfer.
uint64_t fuse_ring_set_barrier(struct fuse_ring *ring);
bool fuse_ring_has_passed(struct fuse_ring *ring, uint64_t barrier);
// Waits until libfuse knows the requests that the kernel has handed out, except reads and writes.
// libfuse would drop an INTERRUPT that overtakes its request.
void fuse_ring_catch_up(struct fuse_ring *ring);

void fuse_ring_add_counters(const struct fuse_ring *ring, struct fuse_server_counters *sum);
// Metadata thread: each zero-copy transfer that is at the LUN.
void fuse_ring_visit_waits(struct fuse_ring *ring, uint64_t boot_ns, request_wait_visit *visit,
                           void *context);
