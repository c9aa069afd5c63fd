// SPDX-License-Identifier: Apache-2.0
// How much an exported disk may do: requests and bytes a second, on all its queues together. Time
// that was not used is kept, up to the burst.
//
//   spent: the moment up to which time is used up. A request moves it on by what it costs; while it
//   lies in the future, the queues rest.
//
// Any thread, without a lock.
#pragma once

#include <stdatomic.h>
#include <stdint.h>

struct export_limit {
    _Atomic uint64_t requests_per_s, bytes_per_s; // 0: as many as there are
    uint64_t burst_ns;
    _Atomic uint64_t requests_spent_ns, bytes_spent_ns;
};

// What was spent under the earlier limits is forgotten.
void export_limit_set(struct export_limit *limit, uint64_t requests_per_s, uint64_t bytes_per_s);
// A request of `bytes` begins at `now_ns`, of any clock that goes on evenly.
void export_limit_charge(struct export_limit *limit, uint64_t now_ns, uint64_t bytes);
// When the next one may begin; not later than `now_ns`: now.
uint64_t export_limit_next_ns(const struct export_limit *limit);
