// SPDX-License-Identifier: Apache-2.0
// sabotage-export: breaks what keeps an exported disk whole over the death of its process, and with
// one owner (rules 12, 43, 61 and 64), in one way after the other (sabotage_hunt.h).
#include "tests/sim/export/disk_owners.h"
#include "tests/sim/export/migrations.h"
#include "tests/sim/export/ring_lives.h"
#include "tests/sim/mutation/sabotage_hunt.h"

#include <stddef.h>

#include "tests/sim/export/guest_lives.h"

static bool run(uint64_t seed, void **context, char failure[HUNT_FAILURE_BYTES])
{
    (void)context;
    return ring_lives_run(seed, failure) || disk_owners_run(seed, failure) ||
           guest_lives_run(seed, failure) || migrations_run(seed, failure);
}
_Static_assert((int)RING_LIVES_FAILURE_BYTES <= (int)HUNT_FAILURE_BYTES, "failure");

int main(int argc, char **argv)
{
    static const char *const prefixes[] = {"inflight_", "disk_",  "receipt_",
                                           "route_",    "range_", NULL};
    static const struct hunt hunt = {.subject = "exports", .prefixes = prefixes, .run = run};
    return hunt_main(&hunt, argc, argv);
}
