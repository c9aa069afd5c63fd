// SPDX-License-Identifier: Apache-2.0
// When jobs are due and what they keep: examples, and seeded histories with wrong clocks.
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <time.h>

#include "base/jobs/job_policy.h"
#include "base/random.h"

enum { HOUR_S = 3600, DAY_S = 86400, YEAR_S = 365 * DAY_S, RETRY_S = 900 };
enum { MIDNIGHT = 20000 * DAY_S, MONDAY = 4, BACKUPS_MAX = 32 };

// --- when a job is due ---------------------------------------------------------------------------

static bool is_due(const struct job_times *times, uint64_t now)
{
    return job_next_time(times, now) <= now;
}

static void record_run(struct job_times *times, uint64_t now, bool has_failed)
{
    times->others = job_note_run(times, now);
    times->attempt = now;
    times->has_failed = has_failed;
    times->success = has_failed ? times->success : now;
}

static void each_period_gets_one_success(void **state)
{
    struct job_times times = {.rhythm = {DAY_S, HOUR_S}, .retry_s = RETRY_S, .added = MIDNIGHT};
    (void)state;
    assert_false(is_due(&times, MIDNIGHT - 1));
    assert_true(is_due(&times, MIDNIGHT));
    assert_true(is_due(&times, MIDNIGHT - YEAR_S));
    record_run(&times, MIDNIGHT, false);
    assert_int_equal(job_next_time(&times, MIDNIGHT), MIDNIGHT + HOUR_S);
    record_run(&times, MIDNIGHT + HOUR_S, true);
    assert_int_equal(job_due_time(&times, MIDNIGHT + HOUR_S), MIDNIGHT + HOUR_S);
    assert_int_equal(job_next_time(&times, MIDNIGHT + HOUR_S), MIDNIGHT + HOUR_S + RETRY_S);
}

static void a_drifting_job_counts_from_its_last_run(void **state)
{
    struct job_times times = {.rhythm = {HOUR_S, 0}, .drifts = true, .retry_s = RETRY_S};
    (void)state;
    assert_true(is_due(&times, MIDNIGHT));
    record_run(&times, MIDNIGHT + 100, false);
    assert_false(is_due(&times, MIDNIGHT + 100 + HOUR_S - 6));
    assert_true(is_due(&times, MIDNIGHT + 100 + HOUR_S - 5));
    assert_false(is_due(&times, MIDNIGHT + 100 - JOB_CLOCK_TOLERANCE_S));
    assert_true(is_due(&times, MIDNIGHT + 100 - JOB_CLOCK_TOLERANCE_S - 1));
}

static void a_wrong_date_costs_no_later_run(void **state)
{
    struct job_times times = {.rhythm = {DAY_S, 0}, .retry_s = RETRY_S};
    (void)state;
    record_run(&times, MIDNIGHT + 2 * DAY_S, false);
    for (uint64_t now = MIDNIGHT; now < MIDNIGHT + 5 * DAY_S; now += DAY_S) {
        assert_true(is_due(&times, now));
        record_run(&times, now, false);
        assert_false(is_due(&times, now + DAY_S - 1));
    }
    assert_true(times.others.count <= 1);
}

// --- what it keeps -------------------------------------------------------------------------------

static struct clock_facts right_clock(uint64_t now)
{
    return (struct clock_facts){.now = now, .steady_s = now};
}

// One backup a day from a Monday on: F full, i incremental, X and x the same but damaged.
static void expect_kept(const char *kinds, struct retention_policy policy, const char *kept)
{
    struct retention_backup all[BACKUPS_MAX];
    char found[BACKUPS_MAX] = "";
    size_t count = strlen(kinds);
    for (size_t i = 0; i < count; i++)
        all[i] = (struct retention_backup){.is_full = strchr("FX", kinds[i]) != NULL,
                                           .is_damaged = strchr("Xx", kinds[i]) != NULL,
                                           .time = (MONDAY + i) * DAY_S};
    const struct clock_facts clocks = right_clock((MONDAY + count) * DAY_S);
    policy.rhythm.interval_s = DAY_S;
    retention_apply(all, count, &policy, &clocks);
    for (size_t i = 0; i < count; i++)
        found[i] = (char)(all[i].is_expired ? '.' : kinds[i]);
    assert_string_equal(found, kept);
}

static void keeps_what_a_kept_backup_needs(void **state)
{
    (void)state;
    expect_kept("FiiFiiFi", (struct retention_policy){.last = 4}, "...FiiFi");
    expect_kept("FiiFiiFi", (struct retention_policy){.last = 6}, "FiiFiiFi");
    expect_kept("FiiiiFiiiiF", (struct retention_policy){.last = 1, .periods = {0, 2, 0}},
                ".....Fi...F");
    expect_kept("FFFFFFFFFFFFFFFFF", (struct retention_policy){.last = 1, .periods = {2, 3, 0}},
                "......F......F.FF");
}

static void counts_no_damaged_backup(void **state)
{
    (void)state;
    expect_kept("FFiXii", (struct retention_policy){.last = 1}, ".FiXii");
    expect_kept("XXx", (struct retention_policy){.last = 1}, "XXx");
    expect_kept("FFFFFFXFF", (struct retention_policy){.last = 1, .periods = {0, 2, 0}},
                ".....FX.F");
}

static void knows_the_calendar(void **state)
{
    (void)state;
    for (time_t midnight = DAY_S; midnight < 450L * 366 * DAY_S; midnight += DAY_S) {
        struct retention_backup two[] = {{.is_full = true, .time = (uint64_t)midnight - 1},
                                         {.is_full = true, .time = (uint64_t)midnight}};
        const struct clock_facts clocks = right_clock((uint64_t)midnight);
        struct tm utc;
        gmtime_r(&midnight, &utc);
        assert_int_equal(retention_apply(two, 2,
                                         &(struct retention_policy){
                                             .last = 1, .periods = {0, 2, 0}, .rhythm = {DAY_S, 0}},
                                         &clocks),
                         utc.tm_wday != 1);
        assert_int_equal(retention_apply(two, 2,
                                         &(struct retention_policy){
                                             .last = 1, .periods = {0, 0, 2}, .rhythm = {DAY_S, 0}},
                                         &clocks),
                         utc.tm_mday != 1);
    }
}

// `hours` are their dates, and `kept` has a dot for each that expires.
static void expect_dated(const int *hours, struct retention_policy policy,
                         struct clock_facts clocks, const char *kept, const char *hold)
{
    struct retention_backup all[BACKUPS_MAX];
    char found[BACKUPS_MAX] = "";
    size_t count = strlen(kept);
    for (size_t i = 0; i < count; i++)
        all[i] = (struct retention_backup){.is_full = true,
                                           .time = (uint64_t)(MIDNIGHT + hours[i] * HOUR_S)};
    clocks.now += all[count - 1].time;
    policy.rhythm.interval_s = DAY_S;
    retention_apply(all, count, &policy, &clocks);
    for (size_t i = 0; i < count; i++)
        found[i] = all[i].is_expired ? '.' : 'F';
    assert_string_equal(found, kept);
    const char *reason = retention_find_hold(all, count, &policy, &clocks);
    assert_true(hold == NULL ? reason == NULL : reason != NULL && strstr(reason, hold) != NULL);
}
#define HOURS(...) ((const int[]){__VA_ARGS__})

static const struct retention_policy three = {.last = 3};
static const struct clock_facts just_booted = {.steady_s = 0}, steady = {.steady_s = YEAR_S};

static void extra_runs_cost_no_period(void **state)
{
    (void)state;
    expect_dated(HOURS(0, 24, 48, 72, 73, 74, 75, 76), three, steady, ".FF..FFF", NULL);
    expect_dated(HOURS(48, 74, 75, 76, 96, 120, 144), three, steady, "....FFF", NULL);
}

static void says_why_it_deletes_nothing(void **state)
{
    const int *days = HOURS(0, 24, 48, 72, 96);
    (void)state;
    expect_dated(days, three, (struct clock_facts){.is_unknown = true}, "FFFFF", "compared");
    expect_dated(days, three, (struct clock_facts){.skew_s = HOUR_S}, "FFFFF", "differ");
    expect_dated(days, three, (struct clock_facts){.has_jumped = true}, "FFFFF", "has jumped");
    expect_dated(days, three, (struct clock_facts){.has_jumped = true, .steady_s = DAY_S}, ".FFFF",
                 NULL);
    expect_dated(days, three, (struct clock_facts){.now = (uint64_t)-HOUR_S}, "FFFFF", "future");
    expect_dated(HOURS(0, 24, 48, 72, 9000), three, just_booted, "FFFFF", "skip");
    expect_dated(HOURS(0, 24, 48, 9000, 49, 72), three, steady, "FFFFFF", "backwards");
}

static void continues_after_a_wrong_date(void **state)
{
    (void)state;
    expect_dated(HOURS(0, 24, 48, 72, 9000, 9024), three, just_booted, "..FFFF", NULL);
    expect_dated(HOURS(0, 24, 48, 9000, 49, 72, 96), three, steady, "....FFF", NULL);
    expect_dated(HOURS(0, 24, 48, 72, 9000), three,
                 (struct clock_facts){.now = 4ULL * DAY_S, .steady_s = 4ULL * DAY_S}, ".FFFF",
                 NULL);
    expect_dated(HOURS(0, 24, 48, 72, 240), three, steady, "..FFF", NULL);
    expect_dated(HOURS(0, 99, 199, 299, 399, 499, 599), three, just_booted, ".FFFFFF", NULL);
}

static void the_least_age_counts_from_the_next_one(void **state)
{
    const struct retention_policy policy = {.last = 1, .least_age_s = 3ULL * DAY_S};
    (void)state;
    expect_dated(HOURS(0, 1, 2, 500, 501), policy, steady, "..FFF", NULL);
    expect_dated(HOURS(0, 1, 2, 72, 73), policy, steady, ".FFFF", NULL);
    expect_dated(HOURS(0, 1, 2), policy, (struct clock_facts){.now = YEAR_S}, "FFF", NULL);
}

static uint64_t left_after(uint64_t seen, struct clock_facts clocks)
{
    struct countdown countdown = {.left_s = 7ULL * DAY_S, .seen = seen};
    clocks.now = MIDNIGHT + YEAR_S;
    countdown_advance(&countdown, &clocks);
    return countdown.left_s / DAY_S;
}

static void a_countdown_counts_only_what_has_surely_passed(void **state)
{
    (void)state;
    assert_int_equal(left_after(MIDNIGHT, steady), 0);
    assert_int_equal(left_after(MIDNIGHT + YEAR_S - 3 * DAY_S, steady), 4);
    assert_int_equal(left_after(MIDNIGHT, just_booted), 6);
    assert_int_equal(left_after(MIDNIGHT, (struct clock_facts){.has_jumped = true}), 7);
    assert_int_equal(
        left_after(MIDNIGHT, (struct clock_facts){.skew_s = HOUR_S, .steady_s = YEAR_S}), 7);
    assert_int_equal(left_after(0, steady), 7);
    assert_int_equal(left_after(MIDNIGHT + 2ULL * YEAR_S, steady), 7);
}

// --- histories -----------------------------------------------------------------------------------

enum { SEEDS = 300, HOSTS_MAX = 4, STEP_S = 300, TROUBLED_INTERVALS = 24, ITEMS_MAX = 4096 };

struct host {
    int64_t error_s;
    uint64_t steady_since;
    bool has_jumped;
};

struct world {
    struct random random;
    uint64_t seed, time; // the true one
    struct host hosts[HOSTS_MAX];
    unsigned host_count;
    bool has_wrong_clocks;
    bool is_watched; // otherwise only the dates show a wrong clock
    struct job_times times;
    struct retention_policy policy;
    struct retention_backup items[ITEMS_MAX];
    uint64_t made[ITEMS_MAX], followed[ITEMS_MAX]; // the true times of each, and of the next one
    size_t count;
    uint64_t first_made, last_run, last_jump;
    unsigned runs, causes; // in this interval: by the timer, and what may cause one for each host
    unsigned recent_jumps;
    bool is_held;
};

static void fail_with(const struct world *world, const char *condition)
{
    print_error("at %llu, keep %llu of %llu s, %u hosts, watched: %d\n",
                (unsigned long long)world->time - MIDNIGHT, (unsigned long long)world->policy.last,
                (unsigned long long)world->policy.rhythm.interval_s, world->host_count,
                world->is_watched);
    for (size_t i = 0; i < world->count; i++)
        print_error("made at %llu, dated %+lld%s\n", (unsigned long long)world->made[i] - MIDNIGHT,
                    (long long)(world->items[i].time - world->made[i]),
                    world->items[i].is_expired ? ", expired" : "");
    fail_msg("seed %llu: %s", (unsigned long long)world->seed, condition);
}

#define EXPECT(condition) ((condition) ? (void)0 : fail_with(world, #condition))

static struct clock_facts facts_of(const struct world *world, const struct host *own)
{
    struct clock_facts facts = {.now = world->time + (uint64_t)own->error_s};
    for (unsigned i = 0; world->is_watched && i < world->host_count; i++) {
        const struct host *host = &world->hosts[i];
        facts.skew_s = MAX(facts.skew_s, (uint64_t)llabs(host->error_s - own->error_s));
        clock_facts_add_host(&facts, world->time - host->steady_since, host->has_jumped);
    }
    return facts;
}

static void set_clock(struct world *world, struct host *host, int64_t error_s)
{
    if (host->error_s == error_s)
        return;
    *host = (struct host){error_s, world->time, true};
    world->last_jump = world->time;
    world->recent_jumps++;
    world->causes += 2;
}

static void disturb_a_clock(struct world *world)
{
    static const int64_t errors[] = {0, HOUR_S, DAY_S, 2LL * DAY_S, 30LL * DAY_S, YEAR_S};
    int64_t error_s = errors[random_below(&world->random, sizeof(errors) / sizeof(*errors))];
    set_clock(world, &world->hosts[random_below(&world->random, world->host_count)],
              random_one_in(&world->random, 2) ? error_s : -error_s);
}

static uint64_t period_of(const struct world *world, size_t index)
{
    return job_period_start(&world->policy.rhythm, world->made[index]);
}

// With right clocks the promise is exact. A jump or a skew that nothing has seen may cost a period.
static void check_deletion(const struct world *world, const struct clock_facts *facts)
{
    uint64_t keep = world->policy.last, periods = 0, period = 0, oldest = world->time;
    for (size_t i = world->count; i-- > 0;) {
        bool is_last_of_period = period_of(world, i) != period;
        period = period_of(world, i);
        periods += is_last_of_period;
        if (!world->items[i].is_expired) {
            oldest = world->made[i];
            continue;
        }
        EXPECT(facts->skew_s == 0 && i + keep < world->count);
        EXPECT(world->has_wrong_clocks || !is_last_of_period || periods > keep);
        EXPECT((world->has_wrong_clocks && !world->is_watched) ||
               world->time - world->followed[i] >= world->policy.least_age_s);
    }
    uint64_t lost = world->is_watched && world->recent_jumps < 2 ? 0 : world->recent_jumps;
    lost += world->has_wrong_clocks && !world->is_watched ? world->host_count - 1 : 0;
    EXPECT(oldest == world->made[0] ||
           oldest < world->first_made + world->policy.rhythm.interval_s ||
           world->time - oldest + (2 + lost) * world->policy.rhythm.interval_s >=
               keep * world->policy.rhythm.interval_s);
}

static void expire(struct world *world, const struct clock_facts *facts)
{
    size_t left = 0;
    world->is_held = retention_find_hold(world->items, world->count, &world->policy, facts) != NULL;
    if (retention_apply(world->items, world->count, &world->policy, facts) > 0)
        check_deletion(world, facts);
    for (size_t i = 0; i < world->count; i++) {
        if (world->items[i].is_expired)
            continue;
        world->items[left] = world->items[i];
        world->made[left] = world->made[i];
        world->followed[left++] = world->followed[i];
    }
    world->count = left;
    EXPECT(world->has_wrong_clocks || !world->is_watched || world->policy.least_age_s > 0 ||
           world->count < 2 * world->policy.last);
}

// A run that fails may have made a backup, as when only another VM has failed.
static void run(struct world *world, const struct host *host, bool fails)
{
    const struct clock_facts facts = facts_of(world, host);
    record_run(&world->times, facts.now, fails);
    world->last_run = world->time;
    world->causes += fails;
    if (!fails || random_one_in(&world->random, 2)) {
        assert_true(world->count < ITEMS_MAX);
        if (world->count > 0)
            world->followed[world->count - 1] = world->time;
        else
            world->first_made = world->time;
        world->made[world->count] = world->time;
        world->items[world->count++] =
            (struct retention_backup){.is_full = true, .time = facts.now};
    }
    expire(world, &facts);
}

static void live_an_interval(struct world *world, bool is_troubled)
{
    struct random *random = &world->random;
    uint64_t interval_s = world->policy.rhythm.interval_s, steps = interval_s / STEP_S;
    bool is_failing = is_troubled && random_one_in(random, 5);
    bool is_busy = is_troubled && random_one_in(random, 4);
    world->runs = 0;
    world->causes = world->host_count + 2;
    for (uint64_t step = 0; step < steps; step++, world->time += STEP_S) {
        if (is_troubled && world->has_wrong_clocks && random_one_in(random, 5 * steps))
            disturb_a_clock(world);
        for (const struct host *host = world->hosts; host < world->hosts + world->host_count;
             host++) {
            bool is_manual = is_busy && random_one_in(random, steps / 4);
            if (!is_manual && !is_due(&world->times, world->time + (uint64_t)host->error_s))
                continue;
            world->runs += !is_manual;
            world->causes += is_manual;
            run(world, host, is_failing && !random_one_in(random, 30));
        }
        EXPECT(world->time - world->last_run <= (world->has_wrong_clocks ? 3 : 1) * interval_s);
    }
    EXPECT(world->runs <= world->host_count * world->causes);
    if (world->time - world->last_jump > (world->policy.last + 1) * interval_s)
        world->recent_jumps = 0;
}

static void live(struct world *world)
{
    struct random *random = &world->random;
    random_init(random, world->seed);
    uint64_t interval_s = random_one_in(random, 4) ? DAY_S : 2 * HOUR_S;
    world->policy = (struct retention_policy){
        .last = 1 + random_below(random, 8),
        .rhythm = {interval_s, random_below(random, interval_s / STEP_S) * STEP_S},
        .least_age_s = random_one_in(random, 4) ? 5 * interval_s : 0};
    world->times = (struct job_times){
        .rhythm = world->policy.rhythm, .drifts = random_one_in(random, 3), .retry_s = RETRY_S};
    world->host_count = 1 + (unsigned)random_below(random, HOSTS_MAX);
    world->has_wrong_clocks = !random_one_in(random, 4);
    world->is_watched = random_one_in(random, 2);
    for (unsigned i = 0; i < TROUBLED_INTERVALS; i++)
        live_an_interval(world, true);
    for (unsigned i = 0; i < world->host_count; i++)
        set_clock(world, &world->hosts[i], 0);
    // A date that was two days ahead has its least age once more when that day comes.
    uint64_t calm =
        world->policy.last + 8 + (world->policy.least_age_s > 0 ? 2ULL * DAY_S / interval_s : 0);
    for (uint64_t i = 0; i < calm; i++)
        live_an_interval(world, false);
    EXPECT(world->runs == 1 && !world->is_held);
    EXPECT(world->count <= MAX(world->policy.last + 1, world->policy.least_age_s > 0 ? 7U : 0));
}

static void no_history_breaks_the_promises(void **state)
{
    static struct world world;
    const char *seeds = getenv("SEEDS");
    (void)state;
    for (uint64_t seed = 1; seed <= (seeds != NULL ? strtoull(seeds, NULL, 10) : SEEDS); seed++) {
        world = (struct world){.seed = seed, .time = MIDNIGHT};
        live(&world);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(each_period_gets_one_success),
        cmocka_unit_test(a_drifting_job_counts_from_its_last_run),
        cmocka_unit_test(a_wrong_date_costs_no_later_run),
        cmocka_unit_test(keeps_what_a_kept_backup_needs),
        cmocka_unit_test(counts_no_damaged_backup),
        cmocka_unit_test(knows_the_calendar),
        cmocka_unit_test(extra_runs_cost_no_period),
        cmocka_unit_test(says_why_it_deletes_nothing),
        cmocka_unit_test(continues_after_a_wrong_date),
        cmocka_unit_test(the_least_age_counts_from_the_next_one),
        cmocka_unit_test(a_countdown_counts_only_what_has_surely_passed),
        cmocka_unit_test(no_history_breaks_the_promises),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
