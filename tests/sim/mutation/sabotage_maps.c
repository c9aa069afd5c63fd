// SPDX-License-Identifier: Apache-2.0
// sabotage-maps: breaks the rules for shared extent maps (91 to 94), one after the
// other (sabotage_hunt.h).
#include "tests/sim/maps/maps_history.h"
#include "tests/sim/mutation/sabotage_hunt.h"

_Static_assert((int)MAPS_FAILURE_BYTES <= (int)HUNT_FAILURE_BYTES, "failure");

static bool run(uint64_t seed, void **context, char failure[HUNT_FAILURE_BYTES])
{
    struct maps_tally tally;
    (void)context;
    return maps_history_run(seed, NULL, &tally, failure);
}

int main(int argc, char **argv)
{
    static const char *const prefixes[] = {"map_", NULL};
    static const struct hunt hunt = {.subject = "shared maps", .prefixes = prefixes, .run = run};
    return hunt_main(&hunt, argc, argv);
}
