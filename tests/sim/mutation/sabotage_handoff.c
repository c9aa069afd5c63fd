// SPDX-License-Identifier: Apache-2.0
// sabotage-handoff: breaks the limits on delayed work (rules 66 and 67) and the rules for looks
// (140 and 141), one after the other (sabotage_hunt.h).
#include <stdio.h>

#include "tests/sim/looks/look_stories.h"
#include "tests/sim/mutation/sabotage_hunt.h"
#include "tests/sim/node/handoff_races.h"

static bool run(uint64_t seed, void **context, char failure[HUNT_FAILURE_BYTES])
{
    (void)context;
    const char *sentence = handoff_races_run(seed);
    snprintf(failure, HUNT_FAILURE_BYTES, "%s", sentence != NULL ? sentence : "");
    return sentence != NULL;
}

static bool run_looks(uint64_t seed, void **context, char failure[HUNT_FAILURE_BYTES])
{
    static const char *(*const stories[])(uint64_t seed) = {
        look_story_running_disk, look_story_stalled_node, look_story_multi_writer};
    (void)context;
    const char *sentence = stories[seed % 3](seed);
    snprintf(failure, HUNT_FAILURE_BYTES, "%s", sentence != NULL ? sentence : "");
    return sentence != NULL;
}

int main(int argc, char **argv)
{
    static const char *const prefixes[] = {"handoff_", NULL};
    static const struct hunt hunt = {.subject = "lock transfers", .prefixes = prefixes, .run = run};
    static const char *const glimpses[] = {"glimpse_", NULL};
    static const struct hunt looks = {.subject = "looks", .prefixes = glimpses, .run = run_looks};
    return hunt_main(&hunt, argc, argv) | hunt_main(&looks, argc, argv);
}
