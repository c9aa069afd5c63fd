// SPDX-License-Identifier: Apache-2.0
// The host's clocks. Code that the simulator runs asks base/runtime/environment.h instead.
//
//   CLOCK_MONOTONIC   for time limits and durations
//   CLOCK_BOOTTIME    for leases and whatever else must count the time that the host was suspended
//   CLOCK_REALTIME    the time of day, which may jump
//
// A clock that does not exist, such as the CPU clock of a thread that has ended, reads 0.
#pragma once

#include <stdint.h>
#include <time.h>

static inline struct timespec clock_now(clockid_t clock)
{
    struct timespec now = {0, 0};
    clock_gettime(clock, &now);
    return now;
}

static inline uint64_t clock_now_ns(clockid_t clock)
{
    struct timespec now = clock_now(clock);
    return (uint64_t)now.tv_sec * 1000000000 + (uint64_t)now.tv_nsec;
}

static inline uint64_t clock_now_us(clockid_t clock)
{
    return clock_now_ns(clock) / 1000;
}

static inline uint64_t clock_now_ms(clockid_t clock)
{
    return clock_now_ns(clock) / 1000000;
}

static inline uint64_t clock_now_s(clockid_t clock)
{
    return (uint64_t)clock_now(clock).tv_sec;
}
