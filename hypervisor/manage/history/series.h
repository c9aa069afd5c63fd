// SPDX-License-Identifier: Apache-2.0
// What is measured of each VM and each host, and how a sample is written down.
#pragma once

#include <stdint.h>

struct text;

enum { SAMPLE_INTERVAL_S = 20 };

enum series {
    SERIES_CPU, // percent of all vCPUs or CPUs
    SERIES_MEMORY,
    SERIES_MEMORY_SIZE,
    SERIES_DISK_READ,
    SERIES_DISK_WRITE,
    SERIES_NETWORK_RECEIVE,
    SERIES_NETWORK_SEND,
    SERIES_COUNT,
};

// The members of `lunvm history --json`.
extern const char *const series_names[SERIES_COUNT];

// What is read at one moment. The memory is a level, and the others are counters. That of the CPU
// grows by 100 a second while all CPUs are busy.
struct reading {
    uint64_t clock_ms;
    uint64_t late_ms[SERIES_COUNT]; // how long after that a counter was read
    double values[SERIES_COUNT];
    unsigned sources[SERIES_COUNT]; // disks or NICs that were added up; 0: the value is unknown
};

void reading_add(struct reading *reading, enum series series, double value);
// Appends "TIME:VALUE:...\n" for the interval that ends at `time_s`, with U for what is unknown. A
// rate is unknown if its counter has restarted, or has other sources. `before` may be zeroed.
void reading_add_sample(struct text *line, uint64_t time_s, const struct reading *before,
                        const struct reading *now);
