// SPDX-License-Identifier: Apache-2.0
// Percentiles of a latency histogram.
#pragma once

#include <stddef.h>
#include <stdint.h>

// The time within which 99 % of the requests ended, interpolated within its bucket as Prometheus
// does; at most the last bound. `buckets` has one entry more than `bounds_us`. 0 if all are empty.
uint64_t latency_p99_us(const uint64_t *bounds_us, size_t bound_count, const uint64_t *buckets);
