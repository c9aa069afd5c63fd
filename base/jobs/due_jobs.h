// SPDX-License-Identifier: Apache-2.0
// Jobs that run at intervals, each time on one node. A timer starts the same command on all nodes.
// It runs a job if the job's record on the volume says that it is due, if it gets the job's lock
// without waiting, and if the record still says so under that lock. The record and the lock file
// are the caller's.
#pragma once

#include <stdbool.h>
#include <stdint.h>

struct paths;
struct text;

// --- when a job is due ---------------------------------------------------------------------------

// From a job's record. Times are seconds since 1970, by the clock of whichever node wrote them.
struct job_times {
    uint64_t interval_s;
    uint64_t retry_s; // the wait after a failure; also how far the nodes' clocks may differ
    uint64_t added, attempt, success; // 0: never
    bool has_failed;                  // the last attempt
};

// A job that runs one interval after its last attempt, or at once if that is dated in the future.
bool job_is_due_after_interval(const struct job_times *times, uint64_t now);

// A job that succeeds once in each period of its interval, which is not 0, counted from 1970.
// Nodes whose clocks differ a little agree on whether it has. It is also due while it is ahead.
bool job_is_due_in_period(const struct job_times *times, uint64_t now);
// The start of the period after its last success, or else when it was added.
uint64_t job_next_period(const struct job_times *times);
// A wrong clock has dated it so far ahead that it would be suspended without a sign.
bool job_is_ahead(const struct job_times *times, uint64_t now);

// --- running -------------------------------------------------------------------------------------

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
