// SPDX-License-Identifier: Apache-2.0
// Jobs that run at intervals, each time on one node. A timer starts the same command on all nodes.
// It runs a job if the job's record on the volume says that it is due (job_policy.h), if it gets
// the job's lock without waiting, and if the record still says so under that lock. The record and
// the lock file are the caller's.
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "base/jobs/job_policy.h"

struct json_object;
struct paths;
struct text;

// The member of a job's record that has them: [{"time", "failed", "stale"}], or null. Release 0.4.0
// keeps it.
#define JOB_OTHER_RUNS "other_runs"
struct job_other_runs job_other_runs_decode(struct json_object *array);
// The caller's; NULL if there are none.
struct json_object *job_other_runs_encode(struct job_other_runs others);

struct due_jobs {
    // Adds the names of those that may be due, the most urgent first. False: it has printed an
    // error, and those that it has added are run.
    bool (*list)(struct paths *names);
    // In a process of its own, so that one that hangs holds up no other. False: it has printed why.
    bool (*run)(const char *name);
    unsigned at_once; // 0: no limit
    unsigned again_s; // the least time between two starts of one job; 0: it is started only once
};

// Returns when no job runs and none can be started. Until then it lists them again whenever one
// ends, and twice a minute. False after any failure; `why` has those that were not printed.
bool due_jobs_run(const struct due_jobs *jobs, struct text *why);
