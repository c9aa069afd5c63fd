// SPDX-License-Identifier: Apache-2.0
// The driver's side of a move. It tells QEMU what to do with one socket, and speaks in sections
// with the mover or the supervisor on another. These two carry QEMU's stream without looking at it.
//
//   leaving    ─► "facts"   ◄─ "wish"   ─► "progress"...   ─► "frozen"
//   arriving   ─► "fits"    ─► "loaded"
//
// The guest never runs again by itself once "frozen" or "loaded" is said.
#pragma once

#include "hypervisor/engine/qemu/parts.h"

// The `index` of ORDER_MOVE, whose files are the socket for sections and QEMU's.
enum transfer_way { TRANSFER_LEAVES, TRANSFER_ARRIVES };

// The bytes of "progress". "frozen" has the time of the freeze on CLOCK_MONOTONIC.
struct transfer_progress {
    uint64_t copied_bytes, left_bytes, bytes_per_s, dirty_bytes_per_s;
    uint64_t round_count, throttle_percent;
};

struct transfer {
    struct parts *parts;
    int news;                   // an eventfd, for each change in the state of QEMU's migration
    _Atomic uint64_t frozen_ns; // when the guest stopped last
    bool is_paused;             // when the move began
    enum transfer_way way;
    int sections, stream;
};

// Closes both sockets. A failure is told to the other end.
void transfer_run(struct transfer *transfer);
// After that: returns when QEMU's migration is over, however far it was.
void transfer_end(struct transfer *transfer);
