// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/engine/native/machine/epoch_pace.h"

#include <sys/param.h>

static const uint64_t ms = 1000000, mib = 1 << 20;

void epoch_pace_begin(struct epoch_pace *pace, uint64_t now_ns, uint64_t pause_ns)
{
    uint64_t saved_since_ns = now_ns - MIN(now_ns, EPOCH_CREDIT_MS * ms);
    uint64_t earliest_ns =
        MAX(pace->earliest_ns, saved_since_ns) + (EPOCH_RUNS_PER_PAUSE + 1) * pause_ns;
    pace->began_ns = now_ns;
    pace->pause_ns = pause_ns;
    pace->earliest_ns = MIN(earliest_ns, epoch_pace_limit_ns(pace));
}

void epoch_pace_confirm(struct epoch_pace *pace, uint64_t now_ns, uint64_t dirty_bytes)
{
    if (dirty_bytes >= 64 * mib)
        pace->bytes_per_s = dirty_bytes * 1000 / ((now_ns - pace->began_ns) / ms + 1);
    uint64_t wanted_ns = EPOCH_RUNS_PER_COMMIT * (pace->pause_ns + now_ns - pace->began_ns);
    pace->quiet_ns = MIN(MAX(wanted_ns, EPOCH_QUIET_MS_MIN * ms), EPOCH_QUIET_MS_MAX * ms);
}

uint64_t epoch_pace_due_ns(const struct epoch_pace *pace, bool is_urgent)
{
    return is_urgent ? pace->earliest_ns : MAX(pace->earliest_ns, pace->began_ns + pace->quiet_ns);
}

uint64_t epoch_pace_limit_ns(const struct epoch_pace *pace)
{
    return pace->began_ns + EPOCH_LIMIT_MS * ms;
}

uint64_t epoch_pace_dirty_limit(const struct epoch_pace *pace, uint64_t memory_bytes)
{
    return MIN(MAX(MIN(memory_bytes / 8, 2 * pace->bytes_per_s), 256 * mib), 1024 * mib);
}

bool epoch_pace_affords_hot_pages(uint64_t dirty_bytes, bool has_output)
{
    return dirty_bytes <= (has_output ? 2 : 64) * mib;
}
