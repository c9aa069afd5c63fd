// SPDX-License-Identifier: Apache-2.0
// sabotage-merge: breaks what becomes of views and joiners when rings break (rules 11 and 27;
// sabotage_hunt.h).
#include <stddef.h>

#include "tests/sim/membership/merge_rivals.h"
#include "tests/sim/membership/view_rivals.h"
#include "tests/sim/mutation/sabotage_hunt.h"

static bool run(uint64_t seed, void **context, char failure[HUNT_FAILURE_BYTES])
{
    (void)context;
    return merge_rivals_run(seed, failure) || view_rivals_run(seed, failure);
}
_Static_assert((int)MERGE_RIVALS_FAILURE_BYTES <= (int)HUNT_FAILURE_BYTES, "failure");
_Static_assert((int)VIEW_RIVALS_FAILURE_BYTES <= (int)HUNT_FAILURE_BYTES, "failure");

int main(int argc, char **argv)
{
    static const char *const prefixes[] = {"merge_", NULL};
    static const struct hunt hunt = {.subject = "merged states", .prefixes = prefixes, .run = run};
    return hunt_main(&hunt, argc, argv);
}
