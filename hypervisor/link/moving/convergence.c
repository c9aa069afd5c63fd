// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/link/moving/convergence.h"

// A round of less than this measures how long an answer takes, and not how much gets through.
enum { LITTLE_BYTES = 1 << 20, SECOND_NS = 1000000000, SECOND_MS = 1000 };
// Throttling costs a guest more than the second pause, and the full throttle more than the third.
enum { FIRST_PAUSE_MS = 20, SECOND_PAUSE_MS = 300, LAST_PAUSE_MS = 2000 };
enum { ROUNDS_WITHOUT_PROGRESS_MAX = 3, LONG_ROUND_S = 2 };

static uint64_t scale(uint64_t value, uint64_t times, uint64_t by)
{
    return (uint64_t)((double)value * (double)times / (double)(by > 0 ? by : 1));
}

struct convergence convergence_begin(uint64_t pause_ms, uint64_t budget_bytes)
{
    return (struct convergence){.pause_ms = pause_ms != 0 ? pause_ms : FIRST_PAUSE_MS,
                                .is_pause_chosen = pause_ms != 0,
                                .budget_bytes = budget_bytes};
}

static void allow_pause(struct convergence *convergence, uint64_t pause_ms)
{
    if (!convergence->is_pause_chosen)
        convergence->pause_ms = pause_ms;
}

static unsigned next_throttle(unsigned percent)
{
    static const uint8_t steps[] = {50, 75, 90, 95, 98};
    for (unsigned i = 0; i < sizeof(steps); i++) {
        if (steps[i] > percent)
            return steps[i];
    }
    return CONVERGENCE_THROTTLE_MAX;
}

// QEMU applies a throttle up to two rounds later. That is waited for unless the rounds are long.
static void take_step(struct convergence *convergence, const struct convergence_round *round)
{
    if (round->throttle_percent >= CONVERGENCE_THROTTLE_MAX)
        allow_pause(convergence, LAST_PAUSE_MS);
    else if (!convergence->was_vain)
        allow_pause(convergence, SECOND_PAUSE_MS);
    else if (round->throttle_percent >= convergence->throttle_percent ||
             round->took_ns >= (uint64_t)LONG_ROUND_S * SECOND_NS)
        convergence->throttle_percent = next_throttle(convergence->throttle_percent);
    convergence->was_vain = true;
}

// The mark only falls, so rounds that grow and shrink by turns come to an end too.
static void watch_progress(struct convergence *convergence, uint64_t before_bytes)
{
    if (convergence->mark_bytes == 0)
        convergence->mark_bytes = before_bytes;
    if (convergence->left_bytes < convergence->mark_bytes / 10 * 9) {
        convergence->mark_bytes = convergence->left_bytes;
        convergence->rounds_since_mark = 0;
    } else if (++convergence->rounds_since_mark >= ROUNDS_WITHOUT_PROGRESS_MAX) {
        convergence->is_stuck = true;
    }
}

enum convergence_verdict convergence_judge(struct convergence *convergence,
                                           const struct convergence_round *round)
{
    bool is_first = convergence->round_count++ == 0;
    uint64_t before_bytes = is_first ? round->copied_bytes : convergence->left_bytes;
    uint64_t left_bytes = convergence->left_bytes = round->left_bytes;
    bool is_vain = left_bytes > before_bytes / 4 * 3;
    if (is_first || round->copied_bytes >= LITTLE_BYTES)
        convergence->bytes_per_s = scale(round->copied_bytes, SECOND_NS, round->took_ns);
    convergence->dirty_bytes_per_s = scale(left_bytes, SECOND_NS, round->took_ns);
    convergence->copied_bytes += round->copied_bytes;
    if (is_vain)
        take_step(convergence, round);
    if (round->throttle_percent >= CONVERGENCE_THROTTLE_MAX)
        watch_progress(convergence, before_bytes);
    if (convergence->budget_bytes != 0 &&
        convergence->copied_bytes + left_bytes > convergence->budget_bytes)
        convergence->is_stuck = true;
    if (left_bytes <= scale(convergence->bytes_per_s, convergence->pause_ms, SECOND_MS) ||
        (is_vain && left_bytes < LITTLE_BYTES))
        return CONVERGENCE_REACHED;
    return convergence->is_stuck ? CONVERGENCE_STUCK : CONVERGENCE_AGAIN;
}
