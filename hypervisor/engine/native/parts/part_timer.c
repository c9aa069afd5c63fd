// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/engine/native/parts/part_timer.h"

#include <errno.h>
#include <string.h>
#include <sys/timerfd.h>
#include <unistd.h>

#include "base/check.h"
#include "base/text.h"
#include "hypervisor/errors/codes.h"

int part_timer_open(struct text *why)
{
    int timer = timerfd_create(CLOCK_MONOTONIC, TFD_CLOEXEC | TFD_NONBLOCK);
    if (timer < 0)
        text_fail(why, CODE_HOST_RESOURCES, "cannot create a timer: %s", strerror(errno));
    return timer;
}

void part_timer_set(int timer, uint64_t ns)
{
    const uint64_t second_ns = 1000000000;
    const struct itimerspec when = {.it_value = {(time_t)(ns / second_ns), (long)(ns % second_ns)}};
    CHECK(timerfd_settime(timer, 0, &when, NULL) == 0);
}

bool part_timer_take(int timer)
{
    uint64_t count;
    return read(timer, &count, sizeof(count)) == sizeof(count);
}
