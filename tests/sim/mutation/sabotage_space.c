// SPDX-License-Identifier: Apache-2.0
// sabotage-space: breaks the rules for volumes that run out of space (86 to 89), one after the
// other (sabotage_hunt.h).
#include "tests/sim/mutation/sabotage_hunt.h"
#include "tests/sim/space/space_history.h"

_Static_assert((int)SPACE_FAILURE_BYTES <= (int)HUNT_FAILURE_BYTES, "failure");

static bool run(uint64_t seed, void **context, char failure[HUNT_FAILURE_BYTES])
{
    struct space_tally tally;
    (void)context;
    return space_history_run(seed, NULL, &tally, failure);
}

int main(int argc, char **argv)
{
    static const char *const prefixes[] = {"space_", NULL};
    static const struct hunt hunt = {.subject = "free space", .prefixes = prefixes, .run = run};
    return hunt_main(&hunt, argc, argv);
}
