// SPDX-License-Identifier: Apache-2.0
// sabotage-handoff: breaks the limits on delayed work (rules 66 and 67), one after the other
// (sabotage_hunt.h).
#include <stdio.h>

#include "tests/sim/mutation/sabotage_hunt.h"
#include "tests/sim/node/handoff_races.h"

static bool run(uint64_t seed, void **context, char failure[HUNT_FAILURE_BYTES])
{
    (void)context;
    const char *sentence = handoff_races_run(seed);
    snprintf(failure, HUNT_FAILURE_BYTES, "%s", sentence != NULL ? sentence : "");
    return sentence != NULL;
}

int main(int argc, char **argv)
{
    static const char *const prefixes[] = {"handoff_", NULL};
    static const struct hunt hunt = {.subject = "lock transfers", .prefixes = prefixes, .run = run};
    return hunt_main(&hunt, argc, argv);
}
