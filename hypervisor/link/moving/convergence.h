// SPDX-License-Identifier: Apache-2.0
// When to stop a guest whose memory is copied while it writes to it, on any engine. Each round
// copies what the one before has left. Only the rounds' progress counts, however long they take.
// Each round that leaves more than three quarters takes the next step:
//
//   a pause of 20 ms ─► of 300 ms ─► throttle by 50, 75, 90, 95, 98, 99% ─► a pause of 2 s
//
// A pause that the user has chosen stays. Pure.
#pragma once

#include <stdbool.h>
#include <stdint.h>

enum { CONVERGENCE_THROTTLE_MAX = 99 };

struct convergence {
    // For the next round.
    uint64_t pause_ms;         // for the last round, in which the guest stands still
    unsigned throttle_percent; // of the time that the guest is to be kept from running
    bool is_stuck;             // further rounds are of no use
    // As measured.
    uint64_t bytes_per_s;       // that are copied
    uint64_t dirty_bytes_per_s; // that the guest wrote to in the last round
    unsigned round_count;

    bool is_pause_chosen, was_vain;
    uint64_t budget_bytes, copied_bytes, left_bytes;
    uint64_t mark_bytes; // what was left at the last progress under the full throttle
    unsigned rounds_since_mark;
};

struct convergence_round {
    uint64_t copied_bytes, took_ns;
    uint64_t left_bytes;       // to be copied now
    unsigned throttle_percent; // that was in force, which may lag behind the judge's
};

enum convergence_verdict {
    CONVERGENCE_AGAIN,
    CONVERGENCE_REACHED,
    CONVERGENCE_STUCK, // three fully throttled rounds have not gained a tenth, or the budget is
                       // spent
};

// `pause_ms` is 0 unless the user has chosen it. `budget_bytes` limits the sum of all rounds,
// unless it is 0.
struct convergence convergence_begin(uint64_t pause_ms, uint64_t budget_bytes);
enum convergence_verdict convergence_judge(struct convergence *convergence,
                                           const struct convergence_round *round);
