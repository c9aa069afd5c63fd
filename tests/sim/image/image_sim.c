// SPDX-License-Identifier: Apache-2.0
// image-sim: seeded lives of disk images that lose their power (tests/sim/lib/seeds.h,
// image_history.h).
//   image-sim [--every]
// --every looks at what is left after each single change.
#include <inttypes.h>
#include <string.h>

#include "tests/sim/image/image_history.h"
#include "tests/sim/lib/seeds.h"

struct program {
    bool cuts_everywhere;
};

// uint64_t all over.
struct tally {
    uint64_t writes, zeroes, flushes, changes, cuts, crashes, replays, mixed_blocks;
    uint64_t compactions, resizes, relinks, merges;
};

static bool take(void *context, int option, char *argument)
{
    struct program *program = context;
    (void)argument;
    return option == 'e' && (program->cuts_everywhere = true);
}

static void add(void *sum_, const void *tally_)
{
    uint64_t *sum = sum_;
    const uint64_t *tally = tally_;
    for (size_t i = 0; i < sizeof(struct tally) / sizeof(uint64_t); i++)
        sum[i] += tally[i];
}

static bool run(void *context, struct seeds_history *history, void *tally)
{
    const struct program *program = context;
    struct image_history_options options = {
        .seed = history->seed,
        .cuts_everywhere = program->cuts_everywhere || strstr(history->line, "every") != NULL,
        .trace = history->trace,
    };
    struct image_history_result r;
    image_history_run(&options, &r);
    if (r.is_failed) {
        snprintf(history->failure, sizeof(history->failure), "%s", r.failure);
        return false;
    }
    const struct tally one = {r.writes,      r.zeroes,  r.flushes, r.changes,
                              r.cuts,        r.crashes, r.replays, r.mixed_blocks,
                              r.compactions, r.resizes, r.relinks, r.merges};
    add(tally, &one);
    return true;
}

static void describe(const void *context, const char *line, char text[SEEDS_OPTIONS_BYTES])
{
    const struct program *program = context;
    bool is_every = program->cuts_everywhere || strstr(line, "every") != NULL;
    snprintf(text, SEEDS_OPTIONS_BYTES, "%s", is_every ? " --every" : "");
}

static bool report(const void *context, const void *sum, uint64_t first, uint64_t histories,
                   double seconds)
{
    const struct tally *t = sum;
    (void)context;
    printf("%" PRIu64 " images from seed %" PRIu64 " in %.1f s: %" PRIu64 " writes, %" PRIu64
           " zeroings, %" PRIu64 " flushes made %" PRIu64 " changes; opened after %" PRIu64
           " cuts and %" PRIu64 " crashes\n",
           histories, first, seconds, t->writes, t->zeroes, t->flushes, t->changes, t->cuts,
           t->crashes);
    printf("%" PRIu64 " logs replayed, %" PRIu64 " mixed blocks, %" PRIu64
           " times compacted, %" PRIu64 " resized, %" PRIu64 " linked anew, %" PRIu64 " merged\n",
           t->replays, t->mixed_blocks, t->compactions, t->resizes, t->relinks, t->merges);
    return histories < 100 || (t->crashes > 0 && t->replays > 0 && t->mixed_blocks > 0 &&
                               t->compactions > 0 && t->resizes > 0 && t->merges > 0);
}

int main(int argc, char **argv)
{
    static const struct option options[] = {{"every", no_argument, NULL, 'e'}, {NULL, 0, NULL, 0}};
    struct program program = {false};
    const struct seeds_program seeds = {
        .name = "image-sim",
        .usage = "[--every]",
        .options = options,
        .context = &program,
        .count_default = 200,
        .seconds_max = 60,
        .tally_bytes = sizeof(struct tally),
        .take = take,
        .run = run,
        .add = add,
        .describe = describe,
        .report = report,
    };
    return seeds_main(&seeds, argc, argv);
}
