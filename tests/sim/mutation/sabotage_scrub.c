// SPDX-License-Identifier: Apache-2.0
// sabotage-scrub: has a scrub compare what may have changed (rule 46), in one way after the other
// (sabotage_hunt.h).
#include "tests/sim/mutation/sabotage_hunt.h"
#include "tests/sim/node/scrub_races.h"

#include <stddef.h>

static bool run(uint64_t seed, void **context, char failure[HUNT_FAILURE_BYTES])
{
    struct scrub_races_tally tally = {0};
    (void)context;
    return scrub_races_run(seed, &tally, failure);
}
_Static_assert((int)SCRUB_RACES_FAILURE_BYTES <= (int)HUNT_FAILURE_BYTES, "failure");

int main(int argc, char **argv)
{
    static const char *const prefixes[] = {"scrub_", NULL};
    static const struct hunt hunt = {.subject = "the scrub", .prefixes = prefixes, .run = run};
    return hunt_main(&hunt, argc, argv);
}
