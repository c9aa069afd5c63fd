// SPDX-License-Identifier: Apache-2.0
// combinations-exerciser SECONDS SEED CALL_SECONDS_MAX MOUNT SOCKET NODE_PID NODE_PID NODE_PID
//
// Uses three files through the mounts of three nodes in every way at once (actor.h), checks all
// data against a model and every result and exit status, and fails when a call takes too long. The
// files exist and hold zeros; the last one is exported at SOCKET by the first node.
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "tests/combinations/actor.h"
#include "tests/vhost/front.h"

enum { ACTORS = WRITERS + NODES + 2, ARGUMENTS = 6 + NODES };

static void *act(void *argument)
{
    struct actor *actor = argument;
    bool takes_turn = actor->step != controller_step;
    while (!actor->run->must_stop) {
        if (takes_turn)
            pthread_rwlock_rdlock(&actor->run->turn);
        actor->step(actor);
        if (takes_turn)
            pthread_rwlock_unlock(&actor->run->turn);
    }
    actor->has_ended = true;
    return NULL;
}

static void actor_init(struct actor *actor, struct run *run, unsigned index, uint64_t seed)
{
    actor->run = run;
    actor->node = index % NODES;
    actor->writer = index;
    actor->step = index < WRITERS           ? writer_step
                  : index < WRITERS + NODES ? copier_step
                  : index == ACTORS - 2     ? guest_step
                                            : controller_step;
    random_init(&actor->random, seed * ACTORS + index);
    actor->data = aligned_alloc(4096, FILE_BYTES);
    actor->oldest = calloc((size_t)FILES * SECTORS, sizeof(*actor->oldest));
    if (actor->data == NULL || actor->oldest == NULL)
        abort();
}

static void actor_deinit(struct actor *actor)
{
    if (actor->aio != NULL)
        io_destroy(actor->aio);
    if (actor->front != NULL) {
        front_stop(actor->front);
        front_close(actor->front);
    }
    free(actor->data);
    free(actor->oldest);
}

// A thread that hangs cannot be joined.
static _Noreturn void report_hang(struct run *run, const struct actor *slow)
{
    fprintf(stderr, "node %u: %s has taken %lld ms, fill phase %u\n", slow->node + 1, slow->call,
            (long long)(clock_ms() - slow->since_ms), run->fill_phase);
    for (unsigned node = 0; node < NODES; node++) {
        struct actor reporter = {.run = run, .node = node};
        actor_command(&reporter, "waiters", "timeout 5 lunfs locks --waiters %s; exit 1",
                      run->mount);
    }
    _exit(1);
}

static void watch(struct run *run, int64_t end_ms, int64_t call_ms_max)
{
    for (size_t running = 1; running > 0; usleep(100000)) {
        running = 0;
        if (clock_ms() >= end_ms)
            run->must_stop = true;
        for (size_t i = 0; i < run->actor_count; i++) {
            int64_t since_ms = run->actors[i].since_ms;
            running += !run->actors[i].has_ended;
            if (since_ms != 0 && clock_ms() - since_ms > call_ms_max)
                report_hang(run, &run->actors[i]);
        }
    }
}

static void report(const struct run *run)
{
    unsigned long call_count = 0, full_count = 0;
    int64_t longest_ms = 0;
    for (size_t i = 0; i < run->actor_count; i++) {
        const struct actor *actor = &run->actors[i];
        call_count += actor->call_count;
        full_count += actor->full_count;
        longest_ms = actor->longest_ms > longest_ms ? actor->longest_ms : longest_ms;
    }
    printf("%lu calls, the longest %lld ms; the volume was filled %u times, and %lu calls found it "
           "full\n",
           call_count, (long long)longest_ms, run->fill_phase / 2, full_count);
}

int main(int argc, char **argv)
{
    static struct actor actors[ACTORS];
    static struct run run = {.turn = PTHREAD_RWLOCK_WRITER_NONRECURSIVE_INITIALIZER_NP,
                             .actors = actors,
                             .actor_count = ACTORS};
    if (argc != ARGUMENTS) {
        fputs("usage: combinations-exerciser SECONDS SEED CALL_SECONDS_MAX MOUNT SOCKET "
              "NODE_PID...\n",
              stderr);
        return 2;
    }
    run.mount = argv[4];
    run.socket = argv[5];
    for (unsigned node = 0; node < NODES; node++)
        run.node_pids[node] = argv[6 + node];
    for (unsigned i = 0; i < ACTORS; i++)
        actor_init(&actors[i], &run, i, strtoull(argv[2], NULL, 10));
    for (unsigned i = 0; i < ACTORS; i++) {
        if (pthread_create(&actors[i].thread, NULL, act, &actors[i]) != 0)
            abort();
    }
    watch(&run, clock_ms() + 1000 * strtol(argv[1], NULL, 10), 1000 * strtol(argv[3], NULL, 10));
    for (unsigned i = 0; i < ACTORS; i++) {
        pthread_join(actors[i].thread, NULL);
        actor_close_files(&actors[i]);
    }
    if (!run.has_failed)
        actor_verify_files(&actors[0]);
    report(&run);
    for (unsigned i = 0; i < ACTORS; i++)
        actor_deinit(&actors[i]);
    return run.has_failed ? 1 : 0;
}
