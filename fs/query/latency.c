// SPDX-License-Identifier: Apache-2.0
#include "fs/query/latency.h"

uint64_t latency_p99_us(const uint64_t *bounds_us, size_t bound_count, const uint64_t *buckets)
{
    double rank = 0;
    uint64_t lower = 0;
    for (size_t i = 0; i <= bound_count; i++)
        rank += 0.99 * (double)buckets[i];
    if (rank == 0)
        return 0;
    for (size_t i = 0; i < bound_count; i++) {
        if (rank <= (double)buckets[i])
            return lower + (uint64_t)((double)(bounds_us[i] - lower) * rank / (double)buckets[i]);
        rank -= (double)buckets[i];
        lower = bounds_us[i];
    }
    return lower;
}
