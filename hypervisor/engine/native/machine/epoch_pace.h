// SPDX-License-Identifier: Apache-2.0
// When an epoch ends. One is urgent if output waits for it, or if it has dirtied as much as a
// checkpoint should hold. Any other lasts long, because a page that the guest writes often is then
// sent once instead of many times. Pure.
#pragma once

#include <stdbool.h>
#include <stdint.h>

enum {
    EPOCH_QUIET_MS_MIN = 500,
    EPOCH_QUIET_MS_MAX = 20000,
    EPOCH_RUNS_PER_COMMIT = 20, // a quiet epoch, by what the last checkpoint has taken in all
    // A guest whose epoch is urgent and has lasted so long waits for the last one's confirmation.
    EPOCH_LIMIT_MS = 250,
    EPOCH_RUNS_PER_PAUSE = 4, // so pauses take at most a fifth of the guest's time,
    EPOCH_CREDIT_MS = 200,    // of which it can save up this much
};

// Times are in nanoseconds. Zeroed: the first epoch is due.
struct epoch_pace {
    uint64_t began_ns, pause_ns, earliest_ns, quiet_ns;
    uint64_t bytes_per_s; // of dirty pages, in the last large checkpoint
};

// The guest continues after a checkpoint; the standby has confirmed that.
void epoch_pace_begin(struct epoch_pace *pace, uint64_t now_ns, uint64_t pause_ns);
void epoch_pace_confirm(struct epoch_pace *pace, uint64_t now_ns, uint64_t dirty_bytes);
uint64_t epoch_pace_due_ns(const struct epoch_pace *pace, bool is_urgent);
uint64_t epoch_pace_limit_ns(const struct epoch_pace *pace);

// The dirty bytes that make an epoch urgent. That bounds its pause, its buffers, and how long
// the next output may have to wait for the link.
uint64_t epoch_pace_dirty_limit(const struct epoch_pace *pace, uint64_t memory_bytes);
// Hot pages are copied in each pause, whether they were written or not.
bool epoch_pace_affords_hot_pages(uint64_t dirty_bytes, bool has_output);
