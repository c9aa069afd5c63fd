// SPDX-License-Identifier: Apache-2.0
// sabotage-image: breaks the order in which disk images are written (rule 38) in one way after the
// other (sabotage_hunt.h).
#include "tests/sim/image/image_history.h"
#include "tests/sim/mutation/sabotage_hunt.h"

#include <string.h>

static bool run(uint64_t seed, void **context, char failure[HUNT_FAILURE_BYTES])
{
    struct image_history_options options = {.seed = seed};
    struct image_history_result result;
    (void)context;
    image_history_run(&options, &result);
    memcpy(failure, result.failure, sizeof(result.failure));
    return result.is_failed;
}
_Static_assert((int)IMAGE_HISTORY_FAILURE_BYTES <= (int)HUNT_FAILURE_BYTES, "failure");

int main(int argc, char **argv)
{
    static const char *const prefixes[] = {"image_", NULL};
    static const struct hunt hunt = {.subject = "disk images", .prefixes = prefixes, .run = run};
    return hunt_main(&hunt, argc, argv);
}
