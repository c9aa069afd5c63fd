// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/engine/native/moving/convergence.h"

#include <stdbool.h>

// A round of less than this measures how long an answer takes, and not how much gets through.
enum { LITTLE_BYTES = 1 << 20, SECOND_NS = 1000000000 };

static uint64_t scale(uint64_t value, uint64_t times, uint64_t by)
{
    return (uint64_t)((double)value * (double)times / (double)(by > 0 ? by : 1));
}

enum convergence_verdict convergence_judge(struct convergence *convergence, uint64_t copied_bytes,
                                           uint64_t took_ns, uint64_t left_bytes)
{
    static const uint8_t throttles[] = {0, 0, 50, 75, 90, 95, 98, 98, 98};
    bool is_vain = left_bytes > copied_bytes / 4 * 3;
    if (convergence->round_count++ == 0 || copied_bytes >= LITTLE_BYTES)
        convergence->bytes_per_s = scale(copied_bytes, SECOND_NS, took_ns);
    convergence->dirty_bytes_per_s = scale(left_bytes, SECOND_NS, took_ns);
    if (left_bytes <= scale(convergence->bytes_per_s, convergence->goal_ns, SECOND_NS) ||
        (is_vain && left_bytes < LITTLE_BYTES))
        return CONVERGENCE_REACHED;
    convergence->vain_count += is_vain;
    if (convergence->vain_count >= sizeof(throttles))
        return CONVERGENCE_STUCK;
    convergence->throttle_percent = throttles[convergence->vain_count];
    return CONVERGENCE_AGAIN;
}
