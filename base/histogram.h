// SPDX-License-Identifier: Apache-2.0
// A histogram of durations with fixed buckets. One thread writes it with plain stores, and any
// thread may read it. A reader can see a duration in the sum before it sees it in a bucket.
#pragma once

#include <stdatomic.h>
#include <stdint.h>

enum { HISTOGRAM_BOUNDS = 16, HISTOGRAM_BUCKETS = HISTOGRAM_BOUNDS + 1 };

// The inclusive upper bound of each bucket, ascending. That of the last bucket is UINT64_MAX.
extern const uint64_t histogram_bounds_ns[HISTOGRAM_BUCKETS];

// Zeroed: empty.
struct histogram {
    _Atomic uint64_t sum_ns;
    _Atomic uint64_t buckets[HISTOGRAM_BUCKETS]; // each duration is in one
};

// For a counter with one writer, which needs no locked instruction.
static inline void counter_add(_Atomic uint64_t *counter, uint64_t amount)
{
    uint64_t value = atomic_load_explicit(counter, memory_order_relaxed);
    atomic_store_explicit(counter, value + amount, memory_order_relaxed);
}

// The search is linear because only short durations come often enough for it to matter.
static inline void histogram_record(struct histogram *histogram, uint64_t duration_ns)
{
    unsigned bucket = 0;
    while (duration_ns > histogram_bounds_ns[bucket])
        bucket++;
    counter_add(&histogram->sum_ns, duration_ns);
    counter_add(&histogram->buckets[bucket], 1);
}

// The caller is the writer of `total`.
void histogram_merge(struct histogram *total, const struct histogram *part);
uint64_t histogram_count(const struct histogram *histogram);
