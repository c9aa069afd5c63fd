// SPDX-License-Identifier: Apache-2.0
// I/O shares on the data path: measures a disk's requests, and spaces them out while the controller
// (share_control.h) throttles the disk. Pure; no locks; times are of one monotonic clock.
//
// Each request moves the disk's `spent_ns` on, and the next one starts when that moment has come.
// The charge is corrected at completion by the latency that the request really had. The disk so
// behaves as if it had a queue depth, which may be a fraction: when the LUN gets faster, the disk
// does too, without waiting for the controller.
#pragma once

#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>

// A request costs this much plus its length in bytes.
enum { SHARE_REQUEST_COST = 64 * 1024 };

// Of one disk. Zeroed: I/O control is off.
struct share_pace {
    atomic_bool is_on;
    _Atomic uint64_t request_ns; // the charge for SHARE_REQUEST_COST; 0: not throttled
    _Atomic uint64_t latency_ns; // at which that charge needs no correction
    _Atomic uint64_t spent_ns;
};

struct share_usage {
    uint64_t cost;       // of the requests that were started
    uint64_t delayed;    // requests that had to wait for their turn
    uint64_t completed;  // transfers of the fast path
    uint64_t latency_ns; // their sum
};

// Of one queue. Zeroed at first, and written only by the queue's thread.
struct share_meter {
    _Atomic uint64_t cost, delayed, completed, latency_ns;
    bool has_turn;
    uint64_t turn_ns;
};

static inline bool share_pace_is_on(const struct share_pace *pace)
{
    return atomic_load_explicit(&pace->is_on, memory_order_relaxed);
}

// If not, share_pace_admit need not be called.
static inline bool share_pace_is_throttled(const struct share_pace *pace)
{
    return atomic_load_explicit(&pace->request_ns, memory_order_relaxed) != 0;
}

// --- the queue's thread, if share_pace_is_on -----------------------------------------------------

// A request is waiting in the queue. Returns 0 if it may start, or else when to ask again. The
// first call reserves the queue's turn, so the queues of a disk are served in order.
uint64_t share_pace_admit(struct share_pace *pace, struct share_meter *meter, uint64_t now_ns);
void share_pace_start(struct share_pace *pace, struct share_meter *meter, uint64_t bytes);
void share_pace_complete(struct share_pace *pace, struct share_meter *meter, uint64_t bytes,
                         uint64_t latency_ns);

// --- the controller's thread ---------------------------------------------------------------------

// `request_ns` 0 ends the throttling, within 100 ms for requests that are waiting.
void share_pace_set(struct share_pace *pace, uint64_t request_ns, uint64_t latency_ns);
// Adds all that the meter has counted to `total`.
void share_meter_add(const struct share_meter *meter, struct share_usage *total);
