// SPDX-License-Identifier: Apache-2.0
// Requests, bytes and latencies of a LUN or a disk. Each thread that completes I/O has meters of
// its own, so counting takes no lock and writes no shared cache line. A reader adds them up.
//
//   I/O threads, export threads, metadata thread ─► one lun_meter each ─► lun_meters_sum
#pragma once

#include <stdbool.h>
#include <stddef.h>

#include "base/block/lun_map.h"
#include "base/histogram.h"

// tests/bench/counting measures the data path against a build with -DIO_METERS=0.
#ifndef IO_METERS
#define IO_METERS 1
#endif

enum io_kind { IO_READ, IO_WRITE, IO_FLUSH, IO_KIND_COUNT };

// Zeroed: nothing counted. One writer, any readers.
struct io_meter {
    struct io_kind_meter {
        _Atomic uint64_t bytes;   // of the requests that succeeded
        struct histogram latency; // of all requests
    } of[IO_KIND_COUNT];
    _Atomic uint64_t errors;
};

static inline void io_meter_record(struct io_meter *meter, enum io_kind kind, uint64_t bytes,
                                   uint64_t latency_ns, bool has_failed)
{
    if (has_failed)
        counter_add(&meter->errors, 1);
    else
        counter_add(&meter->of[kind].bytes, bytes);
    histogram_record(&meter->of[kind].latency, latency_ns);
}

// The caller is the writer of `total`.
void io_meter_merge(struct io_meter *total, const struct io_meter *part);

// CLOCK_MONOTONIC.
uint64_t io_meter_now_ns(void);

// --- the LUNs of a volume --------------------------------------------------------------------

// One thread's meters, by the LUNs' numbers in the map.
struct lun_meter {
    const struct lun_map *map;
    struct lun_meter *next;
    struct io_meter luns[LUN_COUNT_MAX];
};

// All threads' meters. Zeroed: none.
struct lun_meters {
    _Atomic(struct lun_meter *) first;
};

// A meter for one more thread, which belongs to `map->meters`. NULL if `map` is NULL or has none.
// Any thread.
struct lun_meter *lun_meter_new(const struct lun_map *map);
// Adds what all threads have counted for the LUN to `total`. Any thread.
void lun_meters_sum(const struct lun_meters *meters, uint32_t number, struct io_meter *total);
// No thread counts any more.
void lun_meters_deinit(struct lun_meters *meters);

static inline bool lun_meter_is_on(const struct lun_meter *meter)
{
    return IO_METERS && meter != NULL;
}

// Counts a request to the LUN with that descriptor. `result` is negative if it failed. A request
// that the kernel refused without asking the LUN is not counted: the caller repeats it another way.
void lun_meter_record(struct lun_meter *meter, int descriptor, enum io_kind kind, uint64_t bytes,
                      uint64_t latency_ns, long result);
// The same for a range of the volume that ends now: one request for each piece of a LUN.
// `began_ns` is of io_meter_now_ns.
void lun_meter_record_range(struct lun_meter *meter, enum io_kind kind, uint64_t offset,
                            uint64_t bytes, uint64_t began_ns, long result);
// Adds what the kernel has counted for the LUN with that descriptor.
void lun_meter_merge(struct lun_meter *meter, int descriptor, const struct io_meter *part);
