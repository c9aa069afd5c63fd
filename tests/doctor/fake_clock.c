// SPDX-License-Identifier: Apache-2.0
// For LD_PRELOAD, because a time namespace cannot change the time of day. FAKE_CLOCK_OFFSET is
// added to CLOCK_REALTIME, in seconds; FAKE_CLOCK_STATUS is the status that adjtimex(2) reports.
#include <stdlib.h>
#include <sys/syscall.h>
#include <sys/timex.h>
#include <time.h>
#include <unistd.h>

static long number_of(const char *variable)
{
    const char *value = getenv(variable);
    return value != NULL ? strtol(value, NULL, 10) : 0;
}

int clock_gettime(clockid_t clock, struct timespec *time)
{
    int result = (int)syscall(SYS_clock_gettime, clock, time);
    if (result == 0 && clock == CLOCK_REALTIME)
        time->tv_sec += number_of("FAKE_CLOCK_OFFSET");
    return result;
}

int adjtimex(struct timex *state)
{
    state->status = (int)number_of("FAKE_CLOCK_STATUS");
    return (state->status & STA_UNSYNC) != 0 ? TIME_ERROR : TIME_OK;
}
