// SPDX-License-Identifier: Apache-2.0
#include "fs/export/queue/export_limit.h"

static void spend(_Atomic uint64_t *spent_ns, uint64_t now_ns, uint64_t burst_ns, uint64_t cost_ns)
{
    uint64_t before = atomic_load_explicit(spent_ns, memory_order_relaxed), after;
    uint64_t oldest = now_ns > burst_ns ? now_ns - burst_ns : 0;
    do {
        after = (before > oldest ? before : oldest) + cost_ns;
    } while (!atomic_compare_exchange_weak_explicit(spent_ns, &before, after, memory_order_relaxed,
                                                    memory_order_relaxed));
}

void export_limit_set(struct export_limit *limit, uint64_t requests_per_s, uint64_t bytes_per_s)
{
    if (atomic_exchange(&limit->requests_per_s, requests_per_s) != requests_per_s)
        atomic_store(&limit->requests_spent_ns, 0);
    if (atomic_exchange(&limit->bytes_per_s, bytes_per_s) != bytes_per_s)
        atomic_store(&limit->bytes_spent_ns, 0);
}

void export_limit_charge(struct export_limit *limit, uint64_t now_ns, uint64_t bytes)
{
    uint64_t requests_per_s = atomic_load_explicit(&limit->requests_per_s, memory_order_relaxed);
    uint64_t bytes_per_s = atomic_load_explicit(&limit->bytes_per_s, memory_order_relaxed);
    if (requests_per_s > 0)
        spend(&limit->requests_spent_ns, now_ns, limit->burst_ns, 1000000000u / requests_per_s);
    if (bytes_per_s > 0)
        spend(&limit->bytes_spent_ns, now_ns, limit->burst_ns, bytes * 1000000000u / bytes_per_s);
}

uint64_t export_limit_next_ns(const struct export_limit *limit)
{
    uint64_t requests = atomic_load_explicit(&limit->requests_spent_ns, memory_order_relaxed);
    uint64_t bytes = atomic_load_explicit(&limit->bytes_spent_ns, memory_order_relaxed);
    return requests > bytes ? requests : bytes;
}
