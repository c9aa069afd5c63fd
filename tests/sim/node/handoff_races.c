// SPDX-License-Identifier: Apache-2.0
#include "tests/sim/node/handoff_races.h"

#include <fcntl.h>
#include <stddef.h>

#include "base/check.h"
#include "fs/operations/operation.h"
#include "tests/sim/node/handoff_world.h"

enum { A, B, C };
enum { SERIES_FILES = 20 }; // enough for the reaper to gather the next one
enum { OLD_FILE = SERIES_FILES, NEW_FILE, STREAM_FILES };

// The longest hold of two other nodes, and their releases.
static const uint64_t wait_ns_max = 500 * HANDOFF_MS;

struct race {
    struct handoff_world *w;
    unsigned next_name;
    unsigned running_count;
    uint64_t end_ns;
    const char *failure;
};

static uint64_t below(struct race *race, uint64_t limit)
{
    return random_below(&race->w->world.random, limit);
}

static void wait_for_all(struct race *race)
{
    while (race->running_count > 0)
        handoff_sleep(race->w, 10 * HANDOFF_MS);
}

// --- every node uses the directory without a pause -----------------------------------------------

struct stream {
    struct race *race;
    unsigned node;
    bool only_reads;
};

static void run_stream(void *argument)
{
    const struct stream *stream = argument;
    struct race *race = stream->race;
    struct handoff_world *w = race->w;
    while (w->world.now_ns < race->end_ns) {
        uint64_t begin_ns = w->world.now_ns;
        if (stream->only_reads)
            handoff_stat(w, stream->node, NEW_FILE);
        else
            handoff_close(w, stream->node, handoff_create(w, stream->node, race->next_name++));
        if (w->world.now_ns - begin_ns > wait_ns_max)
            race->failure = "a node starved while another one used the directory";
        handoff_sleep(w, HANDOFF_MS / 2 + below(race, HANDOFF_MS));
    }
    race->running_count--;
}

static void share_directory(struct race *race)
{
    struct stream streams[HANDOFF_NODES];
    race->end_ns = race->w->world.now_ns + 2 * wait_ns_max;
    for (unsigned i = 0; i < HANDOFF_NODES; i++) {
        streams[i] = (struct stream){race, i, .only_reads = i == C && below(race, 2) == 0};
        race->running_count++;
        coroutine_start(race->w->world.scheduler, "stream", run_stream, &streams[i]);
    }
    wait_for_all(race);
}

// --- a number is used again while the node that unlinked it defers the freeing
// --------------------

static void open_new_file(void *argument)
{
    struct race *race = argument;
    handoff_close(race->w, C, handoff_open(race->w, C, NEW_FILE, O_RDONLY));
    race->running_count--;
}

static void reuse_number(struct race *race)
{
    struct handoff_world *w = race->w;
    for (unsigned i = 0; i < SERIES_FILES; i++)
        handoff_close(w, A, handoff_create(w, A, i));
    struct open_file *file = handoff_create(w, B, OLD_FILE);
    for (unsigned i = 0; i < SERIES_FILES; i++) {
        handoff_unlink(w, A, i);
        handoff_sleep(w, 10 * HANDOFF_MS);
    }
    handoff_unlink(w, A, OLD_FILE);
    handoff_sleep(w, below(race, 120 * HANDOFF_MS));
    handoff_close(w, B, file);
    operation_reclaim(w->nodes[B].volume);
    CHECK(operation_sync_volume(w->nodes[B].volume) == 0);
    file = handoff_create(w, B, NEW_FILE);
    handoff_sleep(w, wait_ns_max);
    race->running_count++;
    coroutine_start(w->world.scheduler, "open", open_new_file, race);
    handoff_sleep(w, wait_ns_max);
    if (race->running_count > 0)
        race->failure = "an open waits until another node closes the file";
    handoff_close(w, B, file);
    wait_for_all(race);
}

static void play(void *argument)
{
    reuse_number(argument);
    share_directory(argument);
}

const char *handoff_races_run(uint64_t seed)
{
    uint64_t latency_ns = (1 + seed % 4) * HANDOFF_MS / 4;
    struct race race = {.w = handoff_world_new(seed, latency_ns, seed % 3 == 0),
                        .next_name = STREAM_FILES};
    ring2_run(&race.w->world, play, &race);
    return handoff_world_free(race.w) ? race.failure : "the volume is not sound";
}
