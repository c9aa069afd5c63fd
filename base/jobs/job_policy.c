// SPDX-License-Identifier: Apache-2.0
#include "base/jobs/job_policy.h"

#include <string.h>
#include <sys/param.h>

enum {
    EARLY_S = 5,       // else a timer that fires once an interval would miss every second turn
    SETTLED_STEPS = 2, // new periods after a date that went backwards, until deletions continue
    DAY_S = 86400,
    DAYS_BEFORE_1970 = 719468, // from 1 March of the year 0
    DAYS_OF_400_YEARS = 146097,
    DAYS_OF_4_YEARS = 1461,
    DAYS_OF_5_MONTHS = 153,
};

// The job's own period, beside those of the calendar.
#define RETENTION_INTERVAL RETENTION_PERIODS

static uint64_t minus(uint64_t value, uint64_t less)
{
    return value > less ? value - less : 0;
}

static uint64_t shifted(const struct job_rhythm *rhythm, uint64_t time)
{
    return time + rhythm->interval_s - rhythm->offset_s % rhythm->interval_s;
}

uint64_t job_period_start(const struct job_rhythm *rhythm, uint64_t time)
{
    return minus(time, shifted(rhythm, time) % rhythm->interval_s);
}

static bool is_future(uint64_t time, uint64_t now)
{
    return minus(time, now) > JOB_CLOCK_TOLERANCE_S;
}

// --- when a job is due ---------------------------------------------------------------------------

struct runs {
    struct job_run each[JOB_OTHER_RUNS_MAX + 2];
    size_t count;
};

static void add_run(struct runs *runs, struct job_run run)
{
    for (size_t i = 0; i < runs->count; i++) {
        if (runs->each[i].time == run.time && runs->each[i].has_failed == run.has_failed)
            return;
    }
    if (run.time != 0)
        runs->each[runs->count++] = run;
}

static struct runs list_runs(const struct job_times *times)
{
    struct runs runs = {.count = 0};
    for (size_t i = 0; i < times->others.count; i++)
        add_run(&runs, times->others.each[i]);
    add_run(&runs, (struct job_run){.time = times->success});
    if (times->has_failed)
        add_run(&runs, (struct job_run){.time = times->attempt, .has_failed = true});
    return runs;
}

// When the clock that has dated this run wants the next one.
static uint64_t end_of(const struct job_times *times, struct job_run run)
{
    const struct job_rhythm *rhythm = &times->rhythm;
    uint64_t wait_s = run.has_failed ? MIN(rhythm->interval_s, times->retry_s) : rhythm->interval_s;
    if (times->drifts)
        return run.time + minus(wait_s, EARLY_S);
    return run.time + wait_s - (run.has_failed ? 0 : shifted(rhythm, run.time) % wait_s);
}

// Of the runs with this outcome that are not in the future; 0 if there is none.
static uint64_t latest_end(const struct job_times *times, bool has_failed, uint64_t now)
{
    const struct runs runs = list_runs(times);
    uint64_t end = 0;
    for (size_t i = 0; i < runs.count; i++) {
        if (runs.each[i].has_failed == has_failed && !runs.each[i].is_stale &&
            !is_future(runs.each[i].time, now))
            end = MAX(end, end_of(times, runs.each[i]));
    }
    return end;
}

uint64_t job_due_time(const struct job_times *times, uint64_t now)
{
    uint64_t end = latest_end(times, false, now);
    if (end != 0)
        return end;
    return times->success == 0 && !is_future(times->added, now)
               ? times->added
               : job_period_start(&times->rhythm, now);
}

uint64_t job_next_time(const struct job_times *times, uint64_t now)
{
    return MAX(job_due_time(times, now), latest_end(times, true, now));
}

// The last run of the clock that reads `now`, as far as dates can tell; `count` if there is none.
static size_t find_own_run(const struct job_times *times, const struct runs *runs, uint64_t now)
{
    size_t own = runs->count;
    for (size_t i = 0; i < runs->count; i++) {
        if (!is_future(runs->each[i].time, now) &&
            (own == runs->count || end_of(times, runs->each[i]) >= end_of(times, runs->each[own])))
            own = i;
    }
    return own;
}

// A clock that was ahead, and has started no run during a whole interval, has been corrected. Its
// last run would cost a period its own when the date comes. It is marked and not removed, because
// after a wrong guess that clock would take another one's run for its own, and so on in a circle.
struct job_other_runs job_note_run(const struct job_times *times, uint64_t now)
{
    const struct runs runs = list_runs(times);
    struct runs left = {.count = 0};
    size_t own = find_own_run(times, &runs, now);
    bool follows_own = own < runs.count && !runs.each[own].has_failed &&
                       now >= end_of(times, runs.each[own]) &&
                       now - end_of(times, runs.each[own]) < times->rhythm.interval_s;
    for (size_t i = 0; i < runs.count; i++) {
        struct job_run run = runs.each[i];
        run.is_stale |= is_future(run.time, now) && follows_own && i < own;
        if (is_future(run.time, now) || (i != own && end_of(times, run) <= now))
            add_run(&left, run);
    }
    struct job_other_runs others = {.count = MIN(left.count, (size_t)JOB_OTHER_RUNS_MAX)};
    memcpy(others.each, left.each + left.count - others.count, others.count * sizeof(*left.each));
    return others;
}

// --- chains and periods --------------------------------------------------------------------------

size_t retention_chain_start(const struct retention_backup *backups, size_t index)
{
    while (index > 0 && !backups[index].is_full)
        index--;
    return index;
}

bool retention_is_good(const struct retention_backup *backups, size_t index)
{
    size_t start = retention_chain_start(backups, index);
    for (size_t i = start; i <= index; i++) {
        if (backups[i].is_damaged)
            return false;
    }
    return backups[start].is_full;
}

// Years begin in March here, so that a leap day is the last one of its year.
static uint64_t month_of(uint64_t day)
{
    uint64_t days = day + DAYS_BEFORE_1970;
    uint64_t centuries = (4 * days + 3) / DAYS_OF_400_YEARS;
    days -= centuries * DAYS_OF_400_YEARS / 4;
    uint64_t years = (4 * days + 3) / DAYS_OF_4_YEARS;
    days -= years * DAYS_OF_4_YEARS / 4;
    return (centuries * 100 + years) * 12 + (5 * days + 2) / DAYS_OF_5_MONTHS;
}

static uint64_t number_of(const struct retention_policy *policy, enum retention_period period,
                          uint64_t time)
{
    uint64_t day = time / DAY_S; // day 0 was a Thursday
    if (period == RETENTION_INTERVAL)
        return shifted(&policy->rhythm, time) / policy->rhythm.interval_s;
    return period == RETENTION_DAY ? day : period == RETENTION_WEEK ? (day + 3) / 7 : month_of(day);
}

static uint64_t length_of(const struct retention_policy *policy, enum retention_period period)
{
    static const uint64_t days[RETENTION_PERIODS] = {1, 7, 31};
    return period == RETENTION_INTERVAL ? policy->rhythm.interval_s : days[period] * DAY_S;
}

// --- wrong clocks --------------------------------------------------------------------------------

// Whether two consecutive dates skip a period, and no steady clock has seen that time pass. Either
// the job has not run, or a clock has jumped, as it can while its host is off.
static bool is_leap(const struct retention_policy *policy, const struct clock_facts *clocks,
                    enum retention_period period, uint64_t earlier, uint64_t later)
{
    return number_of(policy, period, later) > number_of(policy, period, earlier) + 1 &&
           later - earlier > policy->rhythm.interval_s * 3 / 2 &&
           (earlier < minus(clocks->now, clocks->steady_s) || is_future(later, clocks->now));
}

void clock_facts_add_host(struct clock_facts *clocks, uint64_t steady_s, bool has_jumped)
{
    if (clocks->has_jumped ? has_jumped && steady_s < clocks->steady_s
                           : has_jumped || steady_s > clocks->steady_s) {
        clocks->steady_s = steady_s;
        clocks->has_jumped = has_jumped;
    }
}

const char *clock_facts_doubt(const struct clock_facts *clocks, uint64_t span_s)
{
    if (clocks->is_unknown)
        return "the hosts' clocks could not be compared";
    if (clocks->skew_s > JOB_CLOCK_TOLERANCE_S)
        return "the hosts' clocks differ by more than 5 minutes";
    return clocks->has_jumped && clocks->steady_s < span_s ? "a clock has jumped recently" : NULL;
}

static bool has_just_gone_back(const struct retention_backup *backups, size_t count,
                               const struct retention_policy *policy)
{
    unsigned steps = 0;
    for (size_t i = count - 1; i > 0 && steps < SETTLED_STEPS; i--) {
        uint64_t earlier = number_of(policy, RETENTION_INTERVAL, backups[i - 1].time);
        uint64_t later = number_of(policy, RETENTION_INTERVAL, backups[i].time);
        if (later < earlier && is_future(backups[i - 1].time, backups[i].time))
            return true;
        steps += later > earlier;
    }
    return false;
}

// A job whose every run leaps is one that is seldom run, and must not be held for ever.
static bool has_just_leapt(const struct retention_backup *backups, size_t count,
                           const struct retention_policy *policy, const struct clock_facts *clocks)
{
    uint64_t leaps = 0;
    for (size_t i = count - 1; i > 0; i--) {
        uint64_t earlier = backups[i - 1].time, later = backups[i].time;
        if (is_leap(policy, clocks, RETENTION_INTERVAL, earlier, later))
            leaps++;
        else if (number_of(policy, RETENTION_INTERVAL, earlier) !=
                 number_of(policy, RETENTION_INTERVAL, later))
            break;
    }
    return leaps > 0 && leaps <= policy->last;
}

const char *retention_find_hold(const struct retention_backup *backups, size_t count,
                                const struct retention_policy *policy,
                                const struct clock_facts *clocks)
{
    uint64_t span_s = MIN(policy->last * policy->rhythm.interval_s, (uint64_t)DAY_S);
    const char *doubt = clock_facts_doubt(clocks, MAX(span_s, policy->least_age_s));
    if (doubt != NULL || count == 0)
        return doubt;
    if (is_future(backups[count - 1].time, clocks->now))
        return "the newest one is dated in the future";
    // Else a place that has filled meanwhile would never get the backups that end the hold.
    if (MIN(minus(clocks->now, backups[count - 1].time), clocks->steady_s) >
        (SETTLED_STEPS + 1) * policy->rhythm.interval_s)
        return NULL;
    if (has_just_gone_back(backups, count, policy))
        return "the dates of the latest ones go backwards, so a clock is or was wrong";
    if (has_just_leapt(backups, count, policy, clocks))
        return "the dates of the latest ones skip an interval, so a clock may have jumped";
    return NULL;
}

// --- what it keeps -------------------------------------------------------------------------------

static void keep(struct retention_backup *backups, size_t index)
{
    for (size_t i = retention_chain_start(backups, index); i <= index; i++)
        backups[i].is_expired = false;
}

// A period counts only if it is before all that have counted, so a wrong date keeps more, never
// less. A jump that was too short for a leap has begun one period early, which is made up for.
static void keep_periods(struct retention_backup *backups, size_t count,
                         const struct retention_policy *policy, const struct clock_facts *clocks,
                         enum retention_period period, bool only_good)
{
    uint64_t wanted = period == RETENTION_INTERVAL ? policy->last : policy->periods[period];
    uint64_t left =
        wanted + (clocks->has_jumped && clocks->steady_s / length_of(policy, period) < wanted);
    uint64_t leaps = 0, served = UINT64_MAX, lowest = UINT64_MAX, later = 0;
    for (size_t i = count; i-- > 0;) {
        uint64_t time = backups[i].time, number = number_of(policy, period, time);
        if (only_good && !retention_is_good(backups, i))
            continue;
        if (leaps < wanted && is_leap(policy, clocks, period, time, later)) {
            leaps++;
            left++;
        }
        later = time;
        if (number == served)
            continue;
        if (left == 0)
            return;
        keep(backups, i);
        served = number;
        left -= number < lowest;
        lowest = MIN(lowest, number);
    }
}

// The time that has surely passed between two consecutive dates: what a steady clock has seen, and
// beyond that no more than the job's rhythm explains.
static uint64_t time_between(const struct retention_policy *policy,
                             const struct clock_facts *clocks, uint64_t earlier, uint64_t later)
{
    uint64_t seen_s =
        minus(MIN(later, clocks->now), MAX(earlier, minus(clocks->now, clocks->steady_s)));
    return MIN(minus(later, earlier), seen_s + 2 * policy->rhythm.interval_s);
}

// The age counts from the next one, or a long silence would leave the last good one unprotected.
static void keep_young(struct retention_backup *backups, size_t count,
                       const struct retention_policy *policy, const struct clock_facts *clocks)
{
    uint64_t age_s = 0, later = clocks->now;
    for (size_t i = count; i-- > 1;) {
        uint64_t time = backups[i].time;
        age_s += time_between(policy, clocks, time, later);
        later = time;
        if (age_s < policy->least_age_s ||
            (time <= clocks->now && clocks->now - time < policy->least_age_s))
            keep(backups, i - 1);
    }
}

size_t retention_apply(struct retention_backup *backups, size_t count,
                       const struct retention_policy *policy, const struct clock_facts *clocks)
{
    bool is_held = retention_find_hold(backups, count, policy, clocks) != NULL;
    size_t good = 0, expired = 0;
    for (size_t i = 0; i < count; i++)
        backups[i].is_expired = !is_held;
    for (size_t i = count; i-- > 0 && (good < policy->last || good == 0);) {
        good += retention_is_good(backups, i);
        keep(backups, i);
    }
    for (enum retention_period period = RETENTION_DAY; period <= RETENTION_INTERVAL; period++) {
        keep_periods(backups, count, policy, clocks, period, true);
        keep_periods(backups, count, policy, clocks, period, false);
    }
    keep_young(backups, count, policy, clocks);
    for (size_t i = 0; i < count; i++)
        expired += backups[i].is_expired;
    return expired;
}

// --- a wait that a wrong date cannot cut short ---------------------------------------------------

bool countdown_advance(struct countdown *countdown, const struct clock_facts *clocks)
{
    if (countdown->left_s == 0 || clock_facts_doubt(clocks, 0) != NULL)
        return false;
    bool begins = countdown->seen == 0 || is_future(countdown->seen, clocks->now);
    uint64_t gap_s = begins ? 0 : minus(clocks->now, countdown->seen);
    countdown->left_s =
        minus(countdown->left_s, MIN(gap_s, clocks->steady_s + (clocks->has_jumped ? 0 : DAY_S)));
    countdown->seen = clocks->now;
    return begins || gap_s >= DAY_S / 2 || countdown->left_s == 0;
}
