// SPDX-License-Identifier: Apache-2.0
// space-sim: seeded histories of volumes that run out of space (tests/sim/lib/seeds.h,
// space_history.h).
#include <inttypes.h>

#include "tests/sim/lib/seeds.h"
#include "tests/sim/space/space_history.h"

enum { NUMBERS = sizeof(struct space_tally) / sizeof(uint64_t), HISTORIES_FOR_ALL = 40 };
_Static_assert((int)SPACE_FAILURE_BYTES <= (int)SEEDS_FAILURE_BYTES, "failure");

static bool take(void *context, int option, char *argument)
{
    (void)context, (void)option, (void)argument;
    return false;
}

static void add(void *sum, const void *tally)
{
    for (size_t i = 0; i < NUMBERS; i++)
        ((uint64_t *)sum)[i] += ((const uint64_t *)tally)[i];
}

static bool run(void *context, struct seeds_history *history, void *sum)
{
    struct space_tally tally;
    (void)context;
    if (space_history_run(history->seed, history->trace, &tally, history->failure))
        return false;
    add(sum, &tally);
    return true;
}

static void describe(const void *context, const char *line, char text[SEEDS_OPTIONS_BYTES])
{
    (void)context, (void)line;
    text[0] = '\0';
}

static bool report(const void *context, const void *sum, uint64_t first, uint64_t histories,
                   double seconds)
{
    const struct space_tally *t = sum;
    bool is_everything_seen = true;
    (void)context;
    printf("%" PRIu64 " histories from seed %" PRIu64 " in %.1f s, %" PRIu64 " operations: %" PRIu64
           " refused, %" PRIu64 " mounts refused beside an old release\n",
           histories, first, seconds, t->operations, t->refusals, t->old_node_refusals);
    printf("on a full volume %" PRIu64 " writes and %" PRIu64
           " frees that had to succeed, and %" PRIu64 " new workers; %" PRIu64
           " volumes were repaired; %" PRIu64 " power cuts\n",
           t->full_writes, t->full_frees, t->worker_deaths, t->repairs, t->cuts);
    for (size_t i = 0; i < NUMBERS; i++)
        is_everything_seen = is_everything_seen && ((const uint64_t *)sum)[i] > 0;
    return histories < HISTORIES_FOR_ALL || is_everything_seen;
}

int main(int argc, char **argv)
{
    static const struct option options[] = {{NULL, 0, NULL, 0}};
    const struct seeds_program program = {
        .name = "space-sim",
        .usage = "",
        .options = options,
        .count_default = HISTORIES_FOR_ALL,
        .seconds_max = 120,
        .tally_bytes = sizeof(struct space_tally),
        .take = take,
        .run = run,
        .add = add,
        .describe = describe,
        .report = report,
    };
    return seeds_main(&program, argc, argv);
}
