// SPDX-License-Identifier: Apache-2.0
// In a guest: `ticker [MS]` looks at its clock every MS milliseconds (1). At SIGTERM it prints the
// longest time between two looks, in microseconds; or "backwards", as soon as the clock has gone
// so.
#include <inttypes.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <time.h>
#include <unistd.h>

static volatile sig_atomic_t is_over;

static void end(int number)
{
    is_over = number;
}

int main(int argc, char **argv)
{
    useconds_t rest_us = 1000 * (argc > 1 ? (useconds_t)strtoul(argv[1], NULL, 10) : 1);
    int64_t before_us = 0, longest_us = 0;
    signal(SIGTERM, end);
    for (int looks_left = 2; looks_left > 0; looks_left -= is_over != 0) {
        struct timespec now;
        clock_gettime(CLOCK_MONOTONIC_RAW, &now);
        int64_t now_us = now.tv_sec * 1000000 + now.tv_nsec / 1000;
        if (now_us < before_us) {
            puts("backwards");
            return 1;
        }
        if (before_us != 0 && now_us - before_us > longest_us)
            longest_us = now_us - before_us;
        before_us = now_us;
        usleep(rest_us);
    }
    printf("%" PRId64 "\n", longest_us);
    return 0;
}
