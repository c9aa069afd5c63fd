// SPDX-License-Identifier: Apache-2.0
// When to stop a guest whose memory is copied while it writes to it. Each round copies what the one
// before has left. Pure.
#pragma once

#include <stdint.h>

struct convergence {
    uint64_t goal_ns;           // for the last round, in which the guest stands still
    uint64_t bytes_per_s;       // that are copied, as measured
    uint64_t dirty_bytes_per_s; // that the guest wrote to in the last round
    unsigned round_count;
    unsigned vain_count;       // of these, the ones that left more than three quarters
    unsigned throttle_percent; // of the time that the guest is to be kept from running
};

enum convergence_verdict {
    CONVERGENCE_AGAIN,
    CONVERGENCE_REACHED,
    CONVERGENCE_STUCK, // although it is throttled as much as can be
};

// A round has copied so much in so long, and so much is to be copied now.
enum convergence_verdict convergence_judge(struct convergence *convergence, uint64_t copied_bytes,
                                           uint64_t took_ns, uint64_t left_bytes);
