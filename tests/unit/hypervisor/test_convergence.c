// SPDX-License-Identifier: Apache-2.0
// The judge of a migration, with models of a guest and of each engine.
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/param.h>

#include <cmocka.h>

#include "base/cleanup.h"
#include "hypervisor/engine/qemu/control/members.h"
#include "hypervisor/engine/qemu/rounds.h"

#define GIB  1073741824.0
#define GBIT 125000000.0

struct guest {
    double memory, hot; // it rewrites `hot` bytes
    double rate, link;  // in bytes a second; the first without a throttle
    uint64_t pause_ms, budget;
};

struct outcome {
    bool has_ended;
    double pause_s, copied;
    unsigned throttle_percent;
};

static double dirty_after(const struct guest *guest, double dirty, double seconds, unsigned percent)
{
    return MIN(guest->hot, dirty + guest->rate * seconds * (100 - percent) / 100);
}

static struct outcome migrate_compact(const struct guest *guest)
{
    struct convergence judge = convergence_begin(guest->pause_ms, guest->budget);
    struct outcome outcome = {.copied = 0};
    enum convergence_verdict verdict = CONVERGENCE_AGAIN;
    double left = guest->memory;
    while (verdict == CONVERGENCE_AGAIN) {
        double bytes = left, seconds = bytes / guest->link;
        outcome.throttle_percent = judge.throttle_percent;
        outcome.copied += bytes;
        left = dirty_after(guest, 0, seconds, judge.throttle_percent);
        verdict = convergence_judge(
            &judge, &(struct convergence_round){(uint64_t)bytes, (uint64_t)(seconds * 1e9),
                                                (uint64_t)left, judge.throttle_percent});
        assert_in_range(judge.round_count, 1, 200);
    }
    outcome.has_ended = verdict == CONVERGENCE_REACHED;
    outcome.pause_s = left / guest->link;
    return outcome;
}

// migration_bitmap_sync and migration_trigger_throttle, in steps of 10 ms. A page is either still
// to be sent or has been written since, so a reading in the middle of a round adds only those sent.
struct qemu {
    double now_s, left, dirty, copied, sync_s, period_s, period_dirty, period_copied;
    unsigned sync_count, high_count, throttle_percent;
    struct json_object *parameters;
};

static double parameter(const struct qemu *qemu, const char *name)
{
    return (double)json_number(qemu->parameters, name);
}

static void synchronize(struct qemu *qemu, const struct guest *guest)
{
    double added = MIN(qemu->dirty, MAX(guest->hot - qemu->left, 0));
    qemu->left += added;
    qemu->period_dirty += added;
    qemu->dirty = 0;
    qemu->sync_count++;
    qemu->sync_s = qemu->now_s;
    if (qemu->now_s <= qemu->period_s + 1)
        return;
    double threshold = parameter(qemu, "throttle-trigger-threshold") / 100;
    if (qemu->period_dirty > (qemu->copied - qemu->period_copied) * threshold &&
        ++qemu->high_count >= 2) {
        double raised = qemu->throttle_percent + parameter(qemu, "cpu-throttle-increment");
        qemu->high_count = 0;
        qemu->throttle_percent = (unsigned)(qemu->throttle_percent == 0
                                                ? parameter(qemu, "cpu-throttle-initial")
                                                : MIN(raised, parameter(qemu, "max-cpu-throttle")));
    }
    qemu->period_s = qemu->now_s;
    qemu->period_dirty = 0;
    qemu->period_copied = qemu->copied;
}

static void look(struct qemu *qemu, struct rounds *rounds)
{
    struct json_object *ram =
        MEMBERS(NUMBER("dirty-sync-count", qemu->sync_count), NUMBER("remaining", qemu->left),
                NUMBER("normal", qemu->copied / 4096));
    CLEANUP_JSON struct json_object *state =
        MEMBERS(OBJECT("ram", ram), NUMBER("cpu-throttle-percentage", qemu->throttle_percent));
    if (!rounds_look(rounds, state, (uint64_t)(qemu->now_s * 1e9)))
        return;
    json_object_put(qemu->parameters);
    qemu->parameters = rounds_parameters(rounds, 0);
}

static struct outcome migrate_qemu(const struct guest *guest, bool syncs_every_5_s)
{
    struct rounds rounds = {.judge = convergence_begin(guest->pause_ms, guest->budget)};
    struct qemu qemu = {
        .left = guest->memory, .sync_count = 1, .parameters = rounds_parameters(&rounds, 0)};
    bool has_ended = false;
    while (!has_ended && !rounds.judge.is_stuck) {
        double fits = guest->link * parameter(&qemu, "downtime-limit") / 1000;
        double bytes = MIN(qemu.left, guest->link / 100);
        if (qemu.now_s == qemu.sync_s)
            look(&qemu, &rounds);
        qemu.now_s += 0.01;
        qemu.left -= bytes;
        qemu.copied += bytes;
        qemu.dirty = dirty_after(guest, qemu.dirty, 0.01, qemu.throttle_percent);
        if (qemu.left < fits ||
            (syncs_every_5_s && qemu.sync_count > 1 && qemu.now_s > qemu.sync_s + 5))
            synchronize(&qemu, guest);
        has_ended = qemu.left < fits;
        assert_true(qemu.now_s < 1000 + 200 * guest->memory / guest->link);
    }
    json_object_put(qemu.parameters);
    return (struct outcome){has_ended, qemu.left / guest->link, qemu.copied, qemu.throttle_percent};
}

enum { COMPACT, QEMU_7, QEMU_10, ENGINES };

static struct outcome migrate(unsigned engine, struct guest guest)
{
    return engine == COMPACT ? migrate_compact(&guest) : migrate_qemu(&guest, engine == QEMU_10);
}

// At 85 times the link's rate, a fully throttled round is only 15% shorter than the one before.
static void test_what_the_link_allows_ends(void **state)
{
    static const double memories[] = {1, 64, 512}, links[] = {1, 10, 100};
    static const double factors[] = {0.01, 0.5, 0.9, 1.1, 3, 16, 60, 85};
    (void)state;
    for (unsigned i = 0; i < ENGINES * 3 * 3 * 8; i++) {
        double memory = memories[i / ENGINES % 3] * GIB, link = links[i / ENGINES / 3 % 3] * GBIT;
        double factor = factors[i / ENGINES / 9];
        struct outcome outcome = migrate(
            i % ENGINES, (struct guest){memory, memory / 6, .rate = factor * link, .link = link});
        assert_true(outcome.has_ended);
        assert_true(outcome.pause_s <= (factor < 0.3 ? 0.02 : factor < 10 ? 0.3 : 2));
        assert_true(factor > 0.5 || outcome.throttle_percent <= 1);
        assert_true(factor > 1.1 || outcome.throttle_percent <= 90);
    }
}

static void test_what_it_does_not_allow_is_given_up(void **state)
{
    (void)state;
    for (unsigned engine = 0; engine < ENGINES; engine++) {
        struct outcome outcome = migrate(
            engine, (struct guest){64 * GIB, 10 * GIB, .rate = 1200 * GBIT, .link = 10 * GBIT});
        assert_false(outcome.has_ended);
        assert_int_equal(outcome.throttle_percent, 99);
        assert_true(outcome.copied < 64 * GIB + 16 * 10 * GIB);
    }
}

static void test_a_small_busy_region_costs_a_pause_and_no_throttle(void **state)
{
    (void)state;
    for (unsigned engine = 0; engine < ENGINES; engine++) {
        struct outcome outcome = migrate(
            engine, (struct guest){64 * GIB, GIB / 4, .rate = 100 * GBIT, .link = 10 * GBIT});
        assert_true(outcome.has_ended && outcome.pause_s <= 0.3 && outcome.throttle_percent <= 1);
    }
}

static void test_a_chosen_pause_is_kept(void **state)
{
    struct guest guest = {64 * GIB, GIB, .rate = 100 * GBIT, .link = 10 * GBIT, .pause_ms = 50};
    (void)state;
    for (unsigned engine = 0; engine < ENGINES; engine++) {
        guest.rate = 100 * GBIT;
        struct outcome outcome = migrate(engine, guest);
        assert_true(outcome.has_ended && outcome.pause_s <= 0.05);
        guest.rate = 2000 * GBIT;
        assert_false(migrate(engine, guest).has_ended);
    }
}

static void test_the_budget_is_kept(void **state)
{
    const struct guest guest = {64 * GIB, 40 * GIB, .rate = 30 * GBIT, .link = 10 * GBIT,
                                .budget = (uint64_t)(128 * GIB)};
    (void)state;
    for (unsigned engine = 0; engine < ENGINES; engine++) {
        struct outcome outcome = migrate(engine, guest);
        assert_true(!outcome.has_ended && outcome.copied <= 128 * GIB);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_what_the_link_allows_ends),
        cmocka_unit_test(test_what_it_does_not_allow_is_given_up),
        cmocka_unit_test(test_a_small_busy_region_costs_a_pause_and_no_throttle),
        cmocka_unit_test(test_a_chosen_pause_is_kept),
        cmocka_unit_test(test_the_budget_is_kept),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
