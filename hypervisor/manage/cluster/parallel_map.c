// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/manage/cluster/parallel_map.h"

#include <json-c/json.h>
#include <signal.h>
#include <sys/prctl.h>
#include <unistd.h>

#include "base/host/clock.h"
#include "hypervisor/manage/cluster/background.h"

enum { WORKERS_MAX = 8, ITEMS_PER_WORKER_MIN = 16, WAIT_STEP_MS = 60000 };

struct part {
    parallel_work *work;
    const void *context;
    size_t first, end;
    pid_t parent;
    struct background job;
};

// The caller may be a background job, which is killed while the volume is suspended.
static struct json_object *run_part(const void *argument)
{
    const struct part *part = argument;
    prctl(PR_SET_PDEATHSIG, SIGKILL);
    return getppid() == part->parent ? part->work(part->context, part->first, part->end) : NULL;
}

static void collect(struct part *part, struct json_object *all)
{
    while (!background_wait(&part->job, clock_now_ms(CLOCK_MONOTONIC) + WAIT_STEP_MS))
        continue;
    struct json_object *results = background_end(&part->job, 0);
    if (results == NULL)
        results = part->work(part->context, part->first, part->end);
    for (size_t i = 0; i < json_object_array_length(results); i++)
        json_object_array_add(all, json_object_get(json_object_array_get_idx(results, i)));
    json_object_put(results);
}

struct json_object *parallel_map(parallel_work *work, const void *context, size_t count)
{
    struct part parts[WORKERS_MAX];
    size_t workers = count / ITEMS_PER_WORKER_MIN;
    if (workers < 2)
        return work(context, 0, count);
    if (workers > WORKERS_MAX)
        workers = WORKERS_MAX;
    for (size_t i = 0; i < workers; i++) {
        parts[i] = (struct part){.work = work,
                                 .context = context,
                                 .first = count * i / workers,
                                 .end = count * (i + 1) / workers,
                                 .parent = getpid()};
        background_begin(&parts[i].job, run_part, &parts[i]);
    }
    struct json_object *all = json_object_new_array();
    for (size_t i = 0; i < workers; i++)
        collect(&parts[i], all);
    return all;
}
