// SPDX-License-Identifier: Apache-2.0
#include "base/block/io_meter.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/check.h"
#include "base/host/clock.h"

enum { CACHE_LINE_PAIR_BYTES = 128 }; // x86 processors fetch lines in pairs

void io_meter_merge(struct io_meter *total, const struct io_meter *part)
{
    for (unsigned kind = 0; kind < IO_KIND_COUNT; kind++) {
        counter_add(&total->of[kind].bytes,
                    atomic_load_explicit(&part->of[kind].bytes, memory_order_relaxed));
        histogram_merge(&total->of[kind].latency, &part->of[kind].latency);
    }
    counter_add(&total->errors, atomic_load_explicit(&part->errors, memory_order_relaxed));
}

uint64_t io_meter_now_ns(void)
{
    return clock_now_ns(CLOCK_MONOTONIC);
}

struct lun_meter *lun_meter_new(const struct lun_map *map)
{
    if (map == NULL || map->meters == NULL)
        return NULL;
    size_t bytes = (sizeof(struct lun_meter) / CACHE_LINE_PAIR_BYTES + 1) * CACHE_LINE_PAIR_BYTES;
    struct lun_meter *meter = aligned_alloc(CACHE_LINE_PAIR_BYTES, bytes);
    CHECK(meter != NULL);
    memset(meter, 0, bytes);
    meter->map = map;
    meter->next = atomic_load(&map->meters->first);
    while (!atomic_compare_exchange_weak(&map->meters->first, &meter->next, meter))
        continue;
    return meter;
}

void lun_meters_sum(const struct lun_meters *meters, uint32_t number, struct io_meter *total)
{
    CHECK(number < LUN_COUNT_MAX);
    for (const struct lun_meter *meter = atomic_load(&meters->first); meter != NULL;
         meter = meter->next)
        io_meter_merge(total, &meter->luns[number]);
}

void lun_meters_deinit(struct lun_meters *meters)
{
    struct lun_meter *meter = atomic_exchange(&meters->first, NULL);
    while (meter != NULL) {
        struct lun_meter *next = meter->next;
        free(meter);
        meter = next;
    }
}

// The answers to RWF_NOWAIT and to a misaligned buffer, and EBADF from the write barrier.
static bool is_refusal(long result)
{
    return result == -EAGAIN || result == -EOPNOTSUPP || result == -EINVAL || result == -EINTR ||
           result == -EBADF;
}

static struct io_meter *find_lun(struct lun_meter *meter, int descriptor)
{
    uint32_t count = atomic_load_explicit(&meter->map->count, memory_order_acquire);
    for (uint32_t number = 0; number < count; number++) {
        if (lun_map_descriptor(meter->map, number) == descriptor)
            return &meter->luns[number];
    }
    return NULL;
}

void lun_meter_record(struct lun_meter *meter, int descriptor, enum io_kind kind, uint64_t bytes,
                      uint64_t latency_ns, long result)
{
    if (result < 0 && (descriptor < 0 || is_refusal(result)))
        return;
    struct io_meter *lun = find_lun(meter, descriptor);
    if (lun != NULL)
        io_meter_record(lun, kind, bytes, latency_ns, result < 0);
}

void lun_meter_merge(struct lun_meter *meter, int descriptor, const struct io_meter *part)
{
    struct io_meter *lun = find_lun(meter, descriptor);
    if (lun != NULL)
        io_meter_merge(lun, part);
}

void lun_meter_record_range(struct lun_meter *meter, enum io_kind kind, uint64_t offset,
                            uint64_t bytes, uint64_t began_ns, long result)
{
    uint64_t latency_ns = io_meter_now_ns() - began_ns;
    while (bytes > 0) {
        uint64_t on_lun, run = bytes;
        int descriptor = lun_map_find(meter->map, offset, &on_lun, &run);
        if (descriptor >= 0)
            lun_meter_record(meter, descriptor, kind, run, latency_ns, result);
        offset += run;
        bytes -= run;
    }
}
