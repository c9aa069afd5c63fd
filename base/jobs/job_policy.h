// SPDX-License-Identifier: Apache-2.0
// When a job is due, and what it keeps: for backups, replicas and snapshot schedules (rule 125).
// Pure. Times are seconds since 1970, by the clock of whichever host wrote them, so any of them may
// be wrong, and so may `now`. Only the order in which things were made is trusted.
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

enum { JOB_CLOCK_TOLERANCE_S = 300, JOB_OTHER_RUNS_MAX = 32 };

// Time is divided into periods of `interval_s`, which is not 0. One begins at `offset_s`.
struct job_rhythm {
    uint64_t interval_s, offset_s;
};

// The start of the period that `time` is in.
uint64_t job_period_start(const struct job_rhythm *rhythm, uint64_t time);

// --- when a job is due ---------------------------------------------------------------------------

// A run satisfies the clocks that read between its date and the time for the next one. A clock that
// no run satisfies starts one, and the record keeps the last run of each clock. So hosts that
// disagree run a job once each, and a wrong date holds up no clock but the one that wrote it:
//
//   a host two days behind   ──[run────)───────────────────
//   the others               ────────────────[run────)─────

struct job_run {
    uint64_t time;
    bool has_failed;
    bool is_stale; // its clock seems to have been set back since, so it satisfies none
};

struct job_other_runs {
    struct job_run each[JOB_OTHER_RUNS_MAX]; // in the order in which they were made
    size_t count;
};

// From a job's record.
struct job_times {
    struct job_rhythm rhythm;
    bool drifts;      // it runs an interval after its last success, instead of once in each period
    uint64_t retry_s; // the wait after a failure
    uint64_t added, attempt, success; // 0: never
    bool has_failed;                  // the last attempt
    struct job_other_runs others;
};

// From when on it needs a successful run.
uint64_t job_due_time(const struct job_times *times, uint64_t now);
// When it is tried next, which is later after a failure. It is due if that is not after `now`.
uint64_t job_next_time(const struct job_times *times, uint64_t now);
// What `others` becomes with a run at `now`, which replaces `attempt` and may replace `success`.
struct job_other_runs job_note_run(const struct job_times *times, uint64_t now);

// --- what it keeps -------------------------------------------------------------------------------

// A backup, a replica's state or a snapshot. They are in the order in which they were made, and
// each that is not full is based on the one before it:
//
//   full  incr  incr │ full  incr  incr │ full  incr       keep 4: the first chain goes;
//                                                          keep 6: all stay
struct retention_backup {
    bool is_full;
    bool is_damaged; // its own file
    bool is_expired; // the result of retention_apply
    uint64_t time;
};

// In UTC. A week begins on Monday.
enum retention_period { RETENTION_DAY, RETENTION_WEEK, RETENTION_MONTH, RETENTION_PERIODS };

// Periods count only if they have a backup, so the passing of time alone expires nothing. A period
// that the dates jump into is not counted, for up to as many jumps as periods are kept.
struct retention_policy {
    // At least 1. It keeps so many of the newest good backups, and the newest good one of so many
    // of the job's periods. Extra runs therefore add fewer than `last` backups, and cost no period.
    uint64_t last;
    uint64_t periods[RETENTION_PERIODS]; // the newest good one of so many days, weeks and months
    struct job_rhythm rhythm;
    uint64_t least_age_s; // each stays for so long after the next one was made
};

// What is known of the clocks that have dated the backups (fs/protocol/promises/host_clocks.h).
struct clock_facts {
    uint64_t now;
    bool is_unknown; // the hosts could not be asked
    uint64_t skew_s; // between the hosts
    // For so long the time of day has kept pace with a clock that cannot be set. 0 is always safe.
    uint64_t steady_s;
    bool has_jumped; // before that; otherwise nothing is known of the time before
};

// The full backup on which backup `index` depends.
size_t retention_chain_start(const struct retention_backup *backups, size_t index);
// Whether it can be restored: neither it nor an earlier one of its chain is damaged.
bool retention_is_good(const struct retention_backup *backups, size_t index);

// Adds a host's `steady_s` and `has_jumped` to facts that were zeroed. The latest jump counts,
// because that host may have dated any backup. Without one, the longest steady time vouches for
// all.
void clock_facts_add_host(struct clock_facts *clocks, uint64_t steady_s, bool has_jumped);
// Why the clocks cannot be trusted to have measured the last `span_s`, as a phrase; or NULL.
const char *clock_facts_doubt(const struct clock_facts *clocks, uint64_t span_s);
// Why nothing may be deleted now, as a phrase; or NULL. Each reason ends by itself while the job
// runs with correct clocks.
const char *retention_find_hold(const struct retention_backup *backups, size_t count,
                                const struct retention_policy *policy,
                                const struct clock_facts *clocks);
// Marks the backups that the policy does not keep and that no kept one depends on, and returns
// their number: none during a hold. A damaged backup counts for nothing, but stays for a salvage as
// long as a good one would.
size_t retention_apply(struct retention_backup *backups, size_t count,
                       const struct retention_policy *policy, const struct clock_facts *clocks);

// --- a wait that a wrong date cannot cut short ---------------------------------------------------

// It counts what a steady clock has seen. Any time in which none ran counts as a day at most.
struct countdown {
    uint64_t left_s;
    uint64_t seen; // the date up to which it has counted; 0 until the clocks have agreed
};

// Returns whether it must be stored. Dropping any other change loses nothing.
bool countdown_advance(struct countdown *countdown, const struct clock_facts *clocks);
