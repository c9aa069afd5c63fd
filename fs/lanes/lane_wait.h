// SPDX-License-Identifier: Apache-2.0
// Lets the metadata thread see a request that an I/O thread has accepted, even while that thread is
// blocked. The I/O thread pays a few plain stores. A record is reused for one request after
// another, and the reader takes no lock: it may attribute the details of a request to its
// predecessor, but only if that one has just ended.
#pragma once

#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>

#include "fs/volume/request_wait.h"

// Zeroed: no request.
struct lane_wait {
    _Atomic uint64_t since_ns; // CLOCK_MONOTONIC; 0: no request
    _Atomic(const char *) operation;
    _Atomic uint64_t inode;
    _Atomic uint32_t pid;
    _Atomic(enum request_cause) cause;
    // The metadata thread's:
    const struct coroutine *coroutine; // that works on it
    uint64_t marked_since_ns;          // the request that `mark` belongs to
    struct wait_mark mark;
};

// --- the thread that has the request ---------------------------------------------------------

static inline void lane_wait_set_cause(struct lane_wait *wait, enum request_cause cause)
{
    atomic_store_explicit(&wait->cause, cause, memory_order_relaxed);
}

// `operation` is a constant string.
static inline void lane_wait_begin(struct lane_wait *wait, const char *operation, uint64_t now_ns)
{
    atomic_store_explicit(&wait->operation, operation, memory_order_relaxed);
    lane_wait_set_cause(wait, REQUEST_ON_LUN);
    atomic_store_explicit(&wait->since_ns, now_ns, memory_order_release);
}

// The same for a request of a process.
void lane_wait_begin_for(struct lane_wait *wait, const char *operation, uint64_t inode,
                         uint32_t pid);

static inline uint64_t lane_wait_began_ns(const struct lane_wait *wait)
{
    return atomic_load_explicit(&wait->since_ns, memory_order_relaxed);
}

static inline void lane_wait_end(struct lane_wait *wait)
{
    atomic_store_explicit(&wait->since_ns, 0, memory_order_relaxed);
}

// --- the metadata thread ---------------------------------------------------------------------

// False if there is no request. `boot_ns` is the present time on the clock of wait marks.
bool lane_wait_read(struct lane_wait *wait, uint64_t boot_ns, struct request_wait *out);
