// SPDX-License-Identifier: Apache-2.0
// sabotage-merge: breaks what becomes of views and joiners when rings break (rules 11 and 27;
// sabotage_hunt.h).
#include <stddef.h>

#include "tests/sim/membership/merge_rivals.h"
#include "tests/sim/membership/view_rivals.h"
#include "tests/sim/mutation/sabotage_hunt.h"

enum { VIEW_HISTORIES = 32 }; // few of them have a second choice between rivals

static bool run(uint64_t seed, void **context, char failure[HUNT_FAILURE_BYTES])
{
    (void)context;
    bool has_failed = merge_rivals_run(seed, failure);
    for (uint64_t i = 0; i < VIEW_HISTORIES && !has_failed; i++)
        has_failed = view_rivals_run(seed * VIEW_HISTORIES + i, failure);
    return has_failed;
}
_Static_assert((int)MERGE_RIVALS_FAILURE_BYTES <= (int)HUNT_FAILURE_BYTES, "failure");
_Static_assert((int)VIEW_RIVALS_FAILURE_BYTES <= (int)HUNT_FAILURE_BYTES, "failure");

int main(int argc, char **argv)
{
    static const char *const prefixes[] = {"merge_", NULL};
    static const struct hunt hunt = {.subject = "merged states", .prefixes = prefixes, .run = run};
    return hunt_main(&hunt, argc, argv);
}
