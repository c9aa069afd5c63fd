// SPDX-License-Identifier: Apache-2.0
// I/O shares against a modelled LUN (lun_model.h). Time is simulated and the seed is fixed.
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>

#include <cmocka.h>

#include "tests/unit/fs/export/lun_model.h"

enum { THRESHOLD_MS = 30, SETTLE_S = 5 };

static void expect_near(const char *what, double value, double expected, double tolerance)
{
    if (value < expected * (1 - tolerance) || value > expected * (1 + tolerance))
        fail_msg("%s is %.3f, not within %.0f %% of %.3f", what, value, tolerance * 100, expected);
}

static double cost_rate(const struct model_disk *disk)
{
    return disk->rate * (double)(SHARE_REQUEST_COST + disk->bytes);
}

static bool competes(const struct model *model, const struct model_disk *disk)
{
    return disk->depth > 0 && !model->hosts[disk->host].is_dead && !model->hosts[disk->host].is_old;
}

static void expect_proportional(const struct model *model, double tolerance)
{
    const struct model_disk *end = model->disks + model->disk_count;
    double cost = 0, shares = 0;
    for (const struct model_disk *disk = model->disks; disk < end; disk++) {
        cost += competes(model, disk) ? cost_rate(disk) : 0;
        shares += competes(model, disk) ? (double)disk->share.shares : 0;
    }
    for (const struct model_disk *disk = model->disks; disk < end; disk++) {
        if (competes(model, disk))
            expect_near("a disk's rate", cost_rate(disk),
                        cost * (double)disk->share.shares / shares, tolerance);
    }
}

// The rates follow the shares, the LUN is never idle, and its latency is the threshold.
static void expect_controlled(struct model *model)
{
    model_run(model, SETTLE_S);
    model_run(model, 5);
    expect_proportional(model, 0.05);
    expect_near("the utilization", model->utilization, 1, 0.03);
    expect_near("the latency", model->latency_ms, THRESHOLD_MS, 0.1);
}

static struct model *one_to_three(double requests_per_s)
{
    struct model *model = model_new(2, requests_per_s, THRESHOLD_MS);
    model_add_disk(model, 0, 1000, 64);
    model_add_disk(model, 1, 3000, 64);
    return model;
}

static void test_two_hosts(void **state)
{
    (void)state;
    for (unsigned requests_per_s = 400; requests_per_s <= 1600; requests_per_s *= 2) {
        struct model *model = one_to_three(requests_per_s);
        expect_controlled(model);
        free(model);
    }
}

static void test_many_hosts_and_disks(void **state)
{
    (void)state;
    for (unsigned hosts = 2; hosts <= SHARE_HOSTS_MAX; hosts *= 2) {
        struct model *model = model_new(hosts, 250 * hosts, THRESHOLD_MS);
        for (unsigned host = 0; host < hosts; host++) {
            for (unsigned i = 0; i <= host % 3; i++)
                model_add_disk(model, host, 500U << (host + i) % 3, 16U << i);
        }
        expect_controlled(model);
        free(model);
    }
}

static void test_depth_and_queues_buy_nothing(void **state)
{
    (void)state;
    struct model *model = model_new(2, 1000, THRESHOLD_MS);
    struct model_disk *greedy = model_add_disk(model, 0, 1000, 64);
    greedy->queue_count = MODEL_QUEUES_MAX;
    model_add_disk(model, 1, 3000, 32);
    expect_controlled(model);
    for (unsigned i = 0; i < MODEL_QUEUES_MAX; i++)
        expect_near("a queue's rate", (double)greedy->queues[i].completed / 5,
                    greedy->rate / MODEL_QUEUES_MAX, 0.05);
    free(model);
}

static void test_large_requests_cost_more(void **state)
{
    (void)state;
    struct model *model = one_to_three(4000);
    model->disks[0].bytes = 512 << 10;
    model->disks[1].depth = 128;
    model_add_disk(model, 1, 2000, 64)->bytes = 64 << 10;
    expect_controlled(model);
    free(model);
}

static void test_slow_path_to_the_lun(void **state)
{
    (void)state;
    for (unsigned host = 0; host < 2; host++) {
        struct model *model = one_to_three(1000);
        model->hosts[host].path_ns = 15000000;
        expect_controlled(model);
        free(model);
    }
}

static void test_idle_disk_gives_its_share_away(void **state)
{
    (void)state;
    struct model *model = one_to_three(800);
    expect_controlled(model);
    model->disks[1].depth = 0;
    model_run(model, 1);
    expect_near("the utilization in the first second", model->utilization, 1, 0.05);
    expect_controlled(model);
    model->disks[1].depth = 64;
    model_run(model, 2);
    model_run(model, 2);
    expect_proportional(model, 0.1);
    free(model);
}

static void test_light_disk_is_not_delayed(void **state)
{
    (void)state;
    struct model *model = one_to_three(1000);
    struct model_disk *light = model_add_disk(model, 0, 1000, 1);
    model_run(model, 10);
    assert_int_equal(light->share.total.delayed, 0);
    model_run(model, 5);
    expect_near("the ratio", model->disks[1].rate / model->disks[0].rate, 3, 0.05);
    expect_near("the utilization", model->utilization, 1, 0.03);
    free(model);
}

static void expect_left_alone(struct model *model)
{
    model_run(model, 5);
    assert_true(model->latency_ms < THRESHOLD_MS);
    assert_int_equal(model->delayed, 0);
    assert_int_equal(model->reports, 0);
    expect_near("the ratio", model->disks[1].rate / model->disks[0].rate, 1, 0.02);
}

static void test_nothing_happens_below_the_threshold(void **state)
{
    (void)state;
    struct model *model = one_to_three(5000);
    expect_left_alone(model);
    model->requests_per_s = 1000;
    expect_controlled(model);
    model->requests_per_s = 5000;
    model_run(model, SETTLE_S);
    expect_left_alone(model);
    free(model);
}

static void test_no_oscillation(void **state)
{
    (void)state;
    for (unsigned hosts = 2; hosts <= 32; hosts *= 4) {
        struct model *model = model_new(hosts, 400 * hosts, THRESHOLD_MS);
        for (unsigned host = 0; host < hosts; host++)
            model_add_disk(model, host, host % 2 == 0 ? 1000 : 3000, 64);
        model_run(model, SETTLE_S);
        for (unsigned i = 0; i < 20; i++) {
            model_run(model, 0.5);
            expect_near("the latency", model->latency_ms, THRESHOLD_MS, 0.15);
            expect_proportional(model, 0.15);
        }
        free(model);
    }
}

static void test_shares_change(void **state)
{
    (void)state;
    struct model *model = one_to_three(800);
    expect_controlled(model);
    model->disks[0].share.shares = 9000;
    expect_controlled(model);
    free(model);
}

static void test_host_dies(void **state)
{
    (void)state;
    struct model *model = model_new(3, 1000, THRESHOLD_MS);
    for (unsigned host = 0; host < 3; host++)
        model_add_disk(model, host, 1000U << host, 64);
    expect_controlled(model);
    model->hosts[2].is_dead = true;
    model_run(model, 1);
    expect_near("the utilization in the first second", model->utilization, 1, 0.05);
    expect_controlled(model);
    free(model);
}

static void test_reports_are_lost(void **state)
{
    (void)state;
    struct model *model = one_to_three(800);
    model->lost_reports_percent = 30;
    expect_controlled(model);
    free(model);
}

// No throttling can bring the latency down to the threshold here.
static void test_old_host_does_not_starve_the_others(void **state)
{
    (void)state;
    struct model *model = model_new(3, 800, THRESHOLD_MS);
    model_add_disk(model, 0, 1000, 64);
    model_add_disk(model, 1, 3000, 64);
    model_add_disk(model, 2, 1000, 32);
    model->hosts[2].is_old = true;
    model_run(model, 15);
    model_run(model, 10);
    expect_proportional(model, 0.05);
    expect_near("the depth of the new hosts",
                32 * (model->disks[0].rate + model->disks[1].rate) / model->disks[2].rate,
                2 * SHARE_HOST_DEPTH_MIN, 0.1);
    free(model);
}

static void test_stall_of_the_lun(void **state)
{
    (void)state;
    struct model *model = one_to_three(800);
    expect_controlled(model);
    model->busy_until_ns += 30000000000;
    model_run(model, 30);
    model_run(model, 2);
    expect_near("the utilization after the stall", model->utilization, 1, 0.1);
    expect_controlled(model);
    free(model);
}

// Too short to end the throttling, which would forgive the disks' debts.
static void test_charge_for_a_short_stall_is_bounded(void **state)
{
    (void)state;
    struct model *model = one_to_three(800);
    expect_controlled(model);
    struct model_disk *disk = &model->disks[0];
    uint64_t before_ns = disk->pace.spent_ns;
    share_pace_complete(&disk->pace, &disk->queues[0].meter, 0, 40 * disk->pace.latency_ns);
    assert_in_range(disk->pace.spent_ns - before_ns, 1, 8 * disk->pace.request_ns);
    free(model);
}

static void test_smallest_share_still_runs(void **state)
{
    (void)state;
    struct model *model = one_to_three(800);
    model->disks[0].share.shares = 1;
    model->disks[1].share.shares = 1000000;
    model_run(model, 20);
    model_run(model, 10);
    expect_near("the rate", model->disks[0].rate, 2, 0.25);
    expect_near("the utilization", model->utilization, 1, 0.03);
    free(model);
}

static void test_invalid_reports(void **state)
{
    (void)state;
    struct share_report report = {.level = 1e30};
    struct share_report_wire wires[2] = {share_report_encode(&report)};
    assert_true(share_report_decode(wires, sizeof(wires), &report));
    assert_true(report.level > 1e9);
    assert_false(share_report_decode(wires, sizeof(wires[0]) - 1, &report));
    wires[0].version = le32_make(SHARE_REPORT_VERSION + 1);
    assert_false(share_report_decode(wires, sizeof(wires[0]), &report));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_two_hosts),
        cmocka_unit_test(test_many_hosts_and_disks),
        cmocka_unit_test(test_depth_and_queues_buy_nothing),
        cmocka_unit_test(test_large_requests_cost_more),
        cmocka_unit_test(test_slow_path_to_the_lun),
        cmocka_unit_test(test_idle_disk_gives_its_share_away),
        cmocka_unit_test(test_light_disk_is_not_delayed),
        cmocka_unit_test(test_nothing_happens_below_the_threshold),
        cmocka_unit_test(test_no_oscillation),
        cmocka_unit_test(test_shares_change),
        cmocka_unit_test(test_host_dies),
        cmocka_unit_test(test_reports_are_lost),
        cmocka_unit_test(test_old_host_does_not_starve_the_others),
        cmocka_unit_test(test_stall_of_the_lun),
        cmocka_unit_test(test_charge_for_a_short_stall_is_bounded),
        cmocka_unit_test(test_smallest_share_still_runs),
        cmocka_unit_test(test_invalid_reports),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
