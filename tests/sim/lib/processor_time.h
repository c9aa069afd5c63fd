// SPDX-License-Identifier: Apache-2.0
// How long a history may compute. Processor time, so that a machine that is busy elsewhere makes no
// history fail.
#pragma once

#include <stddef.h>
#include <sys/time.h>

#include "base/check.h"

// SIGPROF comes after so many seconds of this process's processor time; 0: no more.
static inline void processor_time_limit(unsigned seconds)
{
    const struct itimerval limit = {.it_value.tv_sec = seconds};
    CHECK(setitimer(ITIMER_PROF, &limit, NULL) == 0);
}
