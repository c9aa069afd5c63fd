// SPDX-License-Identifier: Apache-2.0
// Arithmetic on struct timespec. Pure.
#pragma once

#include <stdbool.h>
#include <stdint.h>
#include <time.h>

static inline struct timespec timespec_from_ns(uint64_t ns)
{
    return (struct timespec){.tv_sec = (time_t)(ns / 1000000000),
                             .tv_nsec = (long)(ns % 1000000000)};
}

static inline bool timespec_is_after(struct timespec a, struct timespec b)
{
    return a.tv_sec != b.tv_sec ? a.tv_sec > b.tv_sec : a.tv_nsec > b.tv_nsec;
}
