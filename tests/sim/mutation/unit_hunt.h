// SPDX-License-Identifier: Apache-2.0
// The main function of a unit test that is also a sabotage program (sabotage_hunt.h). Its tests are
// deterministic, so a switch is found in the first history or not at all.
#pragma once

#ifdef LUNFS_SABOTAGE
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "tests/sim/mutation/sabotage_hunt.h"

static int run_unit_tests(void);

// A history that holds would be repeated in vain, so the second one ends the hunt's process.
static bool unit_hunt_run(uint64_t seed, void **context, char failure[HUNT_FAILURE_BYTES])
{
    (void)seed;
    if (*context != NULL || freopen("/dev/null", "w", stdout) == NULL ||
        freopen("/dev/null", "w", stderr) == NULL)
        _exit(2);
    *context = context;
    int failed_count = run_unit_tests();
    snprintf(failure, HUNT_FAILURE_BYTES, "%d tests failed", failed_count);
    return failed_count > 0;
}

static inline int unit_hunt_main(const char *subject, const char *prefix, int argc, char **argv)
{
    const char *const prefixes[] = {prefix, NULL};
    const struct hunt hunt = {
        .subject = subject, .prefixes = prefixes, .seconds_max = 600, .run = unit_hunt_run};
    return hunt_main(&hunt, argc, argv);
}
#else
// The including file defines it: how many tests have failed.
static int run_unit_tests(void);

static inline int unit_hunt_main(const char *subject, const char *prefix, int argc, char **argv)
{
    (void)subject, (void)prefix, (void)argc, (void)argv;
    return run_unit_tests();
}
#endif
