// SPDX-License-Identifier: Apache-2.0
// loan-sim: seeded histories of nodes that lend to their kernels (tests/sim/lib/seeds.h,
// loan_history.h).
#include <inttypes.h>

#include "tests/sim/lib/seeds.h"
#include "tests/sim/lock/loan_history.h"

enum { NUMBERS = sizeof(struct loan_tally) / sizeof(uint64_t) };

static bool take(void *context, int option, char *argument)
{
    (void)context, (void)option, (void)argument;
    return false;
}

static void add(void *sum_, const void *tally_)
{
    uint64_t *sum = sum_;
    const uint64_t *tally = tally_;
    for (size_t i = 0; i < NUMBERS; i++)
        sum[i] += tally[i];
}

static bool run(void *context, struct seeds_history *history, void *tally)
{
    struct loan_result result;
    (void)context;
    loan_history_run(history->seed, history->trace, &result);
    if (result.is_failed)
        snprintf(history->failure, sizeof(history->failure), "%s", result.failure);
    else
        add(tally, &result.tally);
    return !result.is_failed;
}

static void describe(const void *context, const char *line, char text[SEEDS_OPTIONS_BYTES])
{
    (void)context, (void)line;
    text[0] = '\0';
}

static bool report(const void *context, const void *sum, uint64_t first, uint64_t histories,
                   double seconds)
{
    const struct loan_tally *t = sum;
    const uint64_t *numbers = sum;
    bool is_everything_seen = true;
    (void)context;
    printf("%" PRIu64 " histories from seed %" PRIu64 " in %.1f s, %" PRIu64 " operations: %" PRIu64
           " questions answered by the kernel, %" PRIu64 " recalls, %" PRIu64
           " of them behind reads\n",
           histories, first, seconds, t->operations, t->answered_by_kernel, t->recalls,
           t->recalls_behind_reads);
    printf("%" PRIu64 " reads of pages that were kept, %" PRIu64 " recalls of pages, %" PRIu64
           " of them behind reads, %" PRIu64 " of changed ones, %" PRIu64 " writes together\n",
           t->pages_kept, t->page_recalls, t->page_recalls_behind_reads, t->page_recalls_dirty,
           t->writes_together);
    printf("%" PRIu64 " looks at a directory that the kernel answered\n", t->directories_kept);
    for (size_t i = 0; i < NUMBERS; i++)
        is_everything_seen = is_everything_seen && numbers[i] > 0;
    return histories < 100 || is_everything_seen;
}

int main(int argc, char **argv)
{
    static const struct option options[] = {{NULL, 0, NULL, 0}};
    const struct seeds_program program = {
        .name = "loan-sim",
        .usage = "",
        .options = options,
        .count_default = 2000,
        .seconds_max = 60,
        .tally_bytes = sizeof(struct loan_tally),
        .take = take,
        .run = run,
        .add = add,
        .describe = describe,
        .report = report,
    };
    return seeds_main(&program, argc, argv);
}
