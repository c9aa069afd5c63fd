// SPDX-License-Identifier: Apache-2.0
#include "base/histogram.h"

#define US(count) ((uint64_t)(count)*1000)
#define MS(count) (US(count) * 1000)

// From local flash to a SCSI command's timeout. Every bound adds a time series for each disk and
// operation, so the steps widen where the exact value no longer matters.
const uint64_t histogram_bounds_ns[HISTOGRAM_BUCKETS] = {
    US(25), US(50), US(100), US(250), US(500),  MS(1),    US(2500),  MS(5),      MS(10),
    MS(25), MS(50), MS(100), MS(250), MS(1000), MS(5000), MS(30000), UINT64_MAX,
};

void histogram_merge(struct histogram *total, const struct histogram *part)
{
    counter_add(&total->sum_ns, atomic_load_explicit(&part->sum_ns, memory_order_relaxed));
    for (unsigned i = 0; i < HISTOGRAM_BUCKETS; i++)
        counter_add(&total->buckets[i],
                    atomic_load_explicit(&part->buckets[i], memory_order_relaxed));
}

uint64_t histogram_count(const struct histogram *histogram)
{
    uint64_t count = 0;
    for (unsigned i = 0; i < HISTOGRAM_BUCKETS; i++)
        count += atomic_load_explicit(&histogram->buckets[i], memory_order_relaxed);
    return count;
}
