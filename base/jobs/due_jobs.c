// SPDX-License-Identifier: Apache-2.0
#include "base/jobs/due_jobs.h"

#include <poll.h>
#include <string.h>
#include <sys/param.h>

#include "base/cleanup.h"
#include "base/host/child.h"
#include "base/host/clock.h"
#include "base/host/paths.h"
#include "base/json.h"
#include "base/memory.h"
#include "base/text.h"

enum { LIST_AGAIN_MS = 30000 };

struct job_other_runs job_other_runs_decode(struct json_object *array)
{
    struct job_other_runs others = {.count = MIN(json_length(array), (size_t)JOB_OTHER_RUNS_MAX)};
    for (size_t i = 0; i < others.count; i++)
        others.each[i] = (struct job_run){json_number(json_at(array, i), "time"),
                                          json_flag(json_at(array, i), "failed"),
                                          json_flag(json_at(array, i), "stale")};
    return others;
}

struct json_object *job_other_runs_encode(struct job_other_runs others)
{
    struct json_object *array = others.count > 0 ? json_object_new_array() : NULL;
    for (size_t i = 0; i < others.count; i++) {
        struct json_object *run = json_append_object(array);
        json_add_number(run, "time", others.each[i].time);
        json_add_flag(run, "failed", others.each[i].has_failed);
        json_add_flag(run, "stale", others.each[i].is_stale);
    }
    return array;
}

// --- running -------------------------------------------------------------------------------------

struct start {
    struct child child;
    uint64_t time_s;
};

struct round {
    const struct due_jobs *jobs;
    struct paths names;   // of the jobs that were started
    struct start *starts; // the last of each
    unsigned running;
    bool has_failed;
};

// NULL if the job must not be started now. One that fails at once would otherwise spin.
static struct start *find_start(struct round *round, const char *name, uint64_t now_s)
{
    unsigned again_s = round->jobs->again_s;
    for (size_t i = 0; i < round->names.count; i++) {
        struct start *last = &round->starts[i];
        if (strcmp(round->names.each[i], name) == 0)
            return last->child.pid == 0 && again_s != 0 && now_s >= last->time_s + again_s ? last
                                                                                           : NULL;
    }
    paths_add(&round->names, name);
    round->starts = memory_resize(round->starts, round->names.count, sizeof(*round->starts));
    return &round->starts[round->names.count - 1];
}

static void start_job(struct round *round, const char *name, struct text *why)
{
    uint64_t now_s = clock_now_s(CLOCK_MONOTONIC);
    struct start *start = find_start(round, name, now_s);
    if (start == NULL)
        return;
    start->time_s = now_s;
    int result = child_fork(&start->child, &(struct child_options){0});
    if (result != 0) {
        text_add(why, "%s%s: cannot start a process: %s", why->length > 0 ? "; " : "", name,
                 strerror(-result));
        round->has_failed = true;
        return;
    }
    if (start->child.pid == 0)
        _exit(round->jobs->run(name) ? EXIT_SUCCESS : EXIT_FAILURE);
    round->running++;
}

static void start_listed(struct round *round, struct text *why)
{
    CLEANUP_PATHS struct paths names = {.count = 0};
    unsigned at_once = round->jobs->at_once;
    round->has_failed |= !round->jobs->list(&names);
    for (size_t i = 0; i < names.count && (at_once == 0 || round->running < at_once); i++)
        start_job(round, names.each[i], why);
}

static void wait_for_any(struct round *round)
{
    CLEANUP_FREE struct pollfd *polled = memory_new(round->running * sizeof(*polled));
    nfds_t count = 0;
    for (size_t i = 0; i < round->names.count; i++) {
        if (round->starts[i].child.pid != 0)
            polled[count++] = (struct pollfd){.fd = round->starts[i].child.ended, .events = POLLIN};
    }
    poll(polled, count, LIST_AGAIN_MS);
    for (size_t i = 0; i < round->names.count; i++) {
        struct child *child = &round->starts[i].child;
        if (child->pid == 0 || !child_wait(child, 0))
            continue;
        round->has_failed |= child->status != 0;
        round->running--;
        child_release(child);
    }
}

bool due_jobs_run(const struct due_jobs *jobs, struct text *why)
{
    struct round round = {.jobs = jobs};
    start_listed(&round, why);
    while (round.running > 0) {
        wait_for_any(&round);
        start_listed(&round, why);
    }
    paths_deinit(&round.names);
    free(round.starts);
    return !round.has_failed;
}
