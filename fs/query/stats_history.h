// SPDX-License-Identifier: Apache-2.0
// The last hour of a node's LUN and lock statistics. Each sample is kept as the text that the
// question "history" answers with (docs/reference/control-protocol.md): about 100 bytes a LUN.
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "base/block/io_meter.h"

enum { HISTORY_STEP_MS = 10000, HISTORY_SAMPLES_MAX = 360 };

// The cumulative counters at one moment.
struct history_counters {
    uint64_t clock_ms, time_ms;
    uint64_t lock_waits, lock_wait_ns;
    bool has_lun[LUN_COUNT_MAX];
    struct io_meter luns[LUN_COUNT_MAX];
};

// Zeroed: empty.
struct stats_history {
    struct history_counters last; // clock_ms is 0 before the first
    char *samples[HISTORY_SAMPLES_MAX];
    unsigned next;
};

// Records what has happened since the previous call. The first call only sets the starting point.
void stats_history_add(struct stats_history *history, const struct history_counters *now);
// The samples as a JSON array, oldest first. The caller frees it.
char *stats_history_to_text(const struct stats_history *history);
void stats_history_deinit(struct stats_history *history);
