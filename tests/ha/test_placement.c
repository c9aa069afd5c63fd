// SPDX-License-Identifier: Apache-2.0
// Host choice, rules, admission control and the planner of hypervisor/manage/placement.
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <stdio.h>
#include <string.h>
#include <time.h>

#include "base/text.h"
#include "hypervisor/manage/placement/admission.h"
#include "hypervisor/manage/placement/layout.h"
#include "hypervisor/manage/placement/rebalance.h"
#include "hypervisor/manage/placement/restart.h"
#include "hypervisor/manage/placement/rules.h"

enum { VMS_MAX = 5000, MOVES_MAX = 1000, THRESHOLD = 20, WHY_BYTES = 400, CAPACITY = 1000 };

static struct model model;
static struct model_vm vms[VMS_MAX];
static struct model_rule rules[VMS_MAX];
static struct rebalance_move moves[MOVES_MAX];
static uint64_t seed;

static uint64_t below(uint64_t limit)
{
    seed = seed * UINT64_C(6364136223846793005) + 1;
    return (seed >> 33) % limit;
}

static void begin(int hosts, uint64_t capacity)
{
    static const char *const names[] = {"a", "b", "c", "d"};
    model =
        (struct model){.host_count = hosts, .vms = vms, .rules = rules, .overcommit_percent = 100};
    for (int i = 0; i < hosts; i++)
        model.hosts[i] =
            (struct model_host){.name = names[i % 4], .capacity = {capacity, capacity, capacity}};
}

static size_t add_vm(const char *name, int host, uint64_t memory, uint64_t cpu)
{
    vms[model.vm_count] = (struct model_vm){.name = name,
                                            .host = host,
                                            .is_protected = true,
                                            .demand_bytes = memory,
                                            .load = {cpu, memory, 0}};
    return model.vm_count++;
}

static void add_rule(enum model_rule_kind kind, size_t vm, size_t other)
{
    rules[model.rule_count++] = (struct model_rule){kind, vm, other};
}

static int choose(size_t vm, struct text *why)
{
    struct layout layout;
    layout_init(&layout, &model);
    int host = layout_choose_host(&layout, vm, 0, why);
    layout_deinit(&layout);
    return host;
}

// Makes the moves in the model, and checks the rules after each without the planner's help.
static size_t plan_and_apply(void)
{
    size_t count = rebalance_plan(&model, THRESHOLD, moves, MOVES_MAX);
    for (size_t i = 0; i < count; i++) {
        const struct rebalance_move *move = &moves[i];
        assert_int_equal(vms[move->vm].host, move->from);
        assert_false(vms[move->vm].is_fixed);
        assert_null(model.hosts[move->to].unusable);
        assert_int_equal(vms[move->vm].banned_hosts & model_host_bit(move->to), 0);
        vms[move->vm].host = move->to;
        for (const struct model_rule *rule = rules; rule < rules + model.rule_count; rule++) {
            if (rule->kind == MODEL_WITH && (rule->vm == move->vm || rule->other == move->vm))
                vms[rule->vm].host = vms[rule->other].host = move->to;
        }
        for (const struct model_rule *rule = rules; rule < rules + model.rule_count; rule++)
            assert_true((vms[rule->vm].host == vms[rule->other].host) ==
                        (rule->kind == MODEL_WITH));
    }
    return count;
}

static void test_choice(void **state)
{
    TEXT(why, WHY_BYTES);
    (void)state;
    begin(3, CAPACITY);
    size_t db = add_vm("db", 0, 100, 900), big = add_vm("big", 1, 300, 0);
    size_t web = add_vm("web", MODEL_NOWHERE, 200, 0);
    assert_int_equal(choose(web, &why), 2);
    model.hosts[2].unusable = "is down";
    assert_int_equal(choose(web, &why), 1);
    add_rule(MODEL_WITH, web, db);
    assert_int_equal(choose(web, &why), 0);
    rules[0] = (struct model_rule){MODEL_APART, db, web};
    vms[big].demand_bytes = 900;
    assert_int_equal(choose(web, &why), MODEL_NOWHERE);
    assert_string_equal(why.bytes,
                        "a runs db, which must be apart from web; b has 100 B of memory "
                        "left, and needs 200 B (see `lunvm host overcommit`); c is down");
}

static bool admits(size_t vm, int host)
{
    struct layout layout;
    layout_init(&layout, &model);
    bool is_admitted = layout_admits(&layout, vm, host, NULL);
    layout_deinit(&layout);
    return is_admitted;
}

static void test_one_rule_with_and_without_protection(void **)
{
    for (int is_protected = 0; is_protected < 2; is_protected++) {
        begin(2, CAPACITY);
        size_t x = add_vm("x", 0, 600, 0), y = add_vm("y", 1, 600, 0);
        vms[x].is_protected = vms[y].is_protected = is_protected;
        assert_false(admits(x, 1));
        vms[x].pending_bytes = vms[y].pending_bytes = 100;
        assert_true(admits(x, 1));
        vms[x].pending_bytes = vms[y].pending_bytes = 0;
        model.overcommit_percent = 119;
        assert_false(admits(x, 1));
        model.overcommit_percent = 120;
        assert_true(admits(x, 1));
        model.overcommit_percent = 0;
        assert_true(admits(x, 1));
        vms[x].reserved_bytes = vms[y].reserved_bytes = 600;
        assert_false(admits(x, 1));
    }
}

static void test_restarts_overcommit_by_the_ratio(void **)
{
    struct layout layout;
    TEXT(why, WHY_BYTES);
    begin(2, CAPACITY);
    add_vm("x", 0, 600, 0);
    add_vm("y", 0, 601, 0);
    model.overcommit_percent = 0;
    assert_false(admission_check(&model, 1, &why));
    layout_init(&layout, &model);
    model.restart_percent = layout_fullest_percent(&layout);
    layout_deinit(&layout);
    assert_true(admission_check(&model, 1, &why));
    vms[0].reserved_bytes = vms[1].reserved_bytes = 501;
    assert_false(admission_check(&model, 1, &why));
    vms[0].reserved_bytes = vms[1].reserved_bytes = 0;
    model.overcommit_percent = 110;
    assert_false(admission_check(&model, 1, &why));
}

// Returns the number of moves.
static size_t follow_preferences(void)
{
    struct layout layout;
    size_t count = 0;
    layout_init(&layout, &model);
    for (size_t vm = 0, quiet = 0; quiet < model.vm_count; vm = (vm + 1) % model.vm_count) {
        int host = rules_find_preferred(&layout, vm);
        quiet = host == MODEL_NOWHERE ? quiet + 1 : 0;
        if (host != MODEL_NOWHERE)
            layout_move_group(&layout, vm, host);
        count += host != MODEL_NOWHERE;
        assert_true(count <= 2 * model.rule_count + model.vm_count);
    }
    for (size_t vm = 0; vm < model.vm_count; vm++)
        vms[vm].host = layout.host_of[vm];
    layout_deinit(&layout);
    return count;
}

static void test_preferences_block_nothing(void **)
{
    struct restart each[3] = {{.is_wanted = true}, {.is_wanted = true}, {.is_wanted = true}};
    TEXT(why, WHY_BYTES);
    begin(3, CAPACITY);
    size_t x = add_vm("x", 0, 1, 0), y = add_vm("y", 1, 1, 0), z = add_vm("z", 2, 1, 900);
    add_rule(MODEL_PREFER_APART, x, y);
    model.hosts[0].unusable = "is in maintenance mode";
    assert_int_equal(choose(x, &why), 2);
    add_rule(MODEL_PREFER_APART, y, z);
    add_rule(MODEL_PREFER_APART, z, x);
    vms[x].host = choose(x, &why);
    assert_int_equal(vms[x].host, 1);
    assert_int_equal(follow_preferences(), 0);
    model.hosts[0].unusable = NULL;
    vms[y].preferred_hosts = model_host_bit(0);
    follow_preferences();
    assert_int_equal(1 << vms[x].host | 1 << vms[y].host | 1 << vms[z].host, 7);
    restart_decide(&model, each);
    for (size_t vm = 0; vm < 3; vm++)
        assert_int_not_equal(each[vm].next, MODEL_NOWHERE);
    model.rule_count = 0;
    vms[z].preferred_hosts = model_host_bit(vms[x].host);
    restart_decide(&model, each);
    assert_int_equal(each[z].next, vms[x].host);
}

static void test_following_preferences_ends(void **)
{
    seed = 1;
    for (int round = 0; round < 500; round++) {
        begin(2 + (int)below(3), CAPACITY);
        for (int i = 0; i < 12; i++)
            vms[add_vm("v", (int)below((uint64_t)model.host_count), below(200), 0)]
                .preferred_hosts = below(2) * below(1U << model.host_count);
        for (size_t i = 0; i < 11; i++)
            add_rule(below(5) == 0 ? MODEL_WITH : MODEL_PREFER_APART, i, i + 1 + below(11 - i));
        follow_preferences();
        assert_int_equal(follow_preferences(), 0);
    }
}

static void expect_contradiction(size_t vm, const char *sentence)
{
    TEXT(why, WHY_BYTES);
    assert_int_equal(rules_check(&model, vm, &why), *sentence == '\0');
    assert_string_equal(why.bytes, sentence);
}

static void test_rules(void **state)
{
    (void)state;
    begin(2, CAPACITY);
    size_t x = add_vm("x", 0, 1, 0), y = add_vm("y", 0, 1, 0), z = add_vm("z", MODEL_NOWHERE, 1, 0);
    add_rule(MODEL_AFTER, x, y);
    add_rule(MODEL_AFTER, y, z);
    expect_contradiction(x, "");
    add_rule(MODEL_AFTER, z, x);
    expect_contradiction(x, "x would start both before and after z");
    model.rule_count = 0;
    add_rule(MODEL_APART, x, y);
    add_rule(MODEL_APART, y, z);
    vms[z].banned_hosts = 1; // x has to take the second host, which is not its first choice
    expect_contradiction(x, "");
    add_rule(MODEL_APART, z, x);
    expect_contradiction(x, "too few hosts are allowed to keep x, y, z apart");
    rules[0].kind = rules[1].kind = MODEL_WITH;
    expect_contradiction(y, "z and x would have to run both together and apart");
    model.rule_count = 2;
    vms[x].banned_hosts = 2;
    expect_contradiction(y, "no host is allowed for x, y, z together");
}

static void test_admission(void **state)
{
    TEXT(why, WHY_BYTES);
    (void)state;
    begin(3, CAPACITY);
    size_t x = add_vm("x", 0, 500, 0), y = add_vm("y", 1, 500, 0), z = add_vm("z", 2, 500, 0);
    assert_true(admission_check(&model, 1, &why));
    // The sum still fits, but no single host has that much.
    vms[y].demand_bytes = vms[z].demand_bytes = 501;
    vms[y].is_protected = vms[z].is_protected = false;
    assert_false(admission_check(&model, 1, &why));
    assert_string_equal(why.bytes, "if a failed, no remaining host that its rules allow would have "
                                   "500 B of memory free for x");
    vms[y].demand_bytes = vms[z].demand_bytes = 100;
    assert_true(admission_check(&model, 2, &why));
    add_rule(MODEL_APART, x, z);
    assert_true(admission_check(&model, 1, &why));
    assert_false(admission_check(&model, 2, &why));
    assert_true(admission_check(&model, 0, &why));
}

static void test_restart(void **state)
{
    struct restart each[4] = {0};
    (void)state;
    begin(3, CAPACITY);
    size_t small = add_vm("small", 0, 300, 0), large = add_vm("large", 0, 700, 0);
    size_t high = add_vm("high", 1, 300, 0), huge = add_vm("huge", MODEL_NOWHERE, 2000, 0);
    for (size_t vm = 0; vm < model.vm_count; vm++)
        each[vm] =
            (struct restart){.is_wanted = true, .is_leaving = vm == huge, .next = MODEL_NOWHERE};
    model.hosts[2].other_bytes = 300;
    vms[small].banned_hosts = model_host_bit(2);
    vms[high].priority = 1;
    restart_decide(&model, each);
    assert_int_equal(each[small].next, 1); // although the larger VM would have chosen that host
    assert_int_equal(each[large].next, 2);
    assert_int_equal(each[huge].next, MODEL_NOWHERE);
    model.hosts[0].unusable = model.hosts[1].unusable = "is down";
    restart_decide(&model, each);
    assert_true(each[high].is_leaving);
    assert_int_equal(each[high].next, 2);
    assert_int_equal(each[large].next, MODEL_NOWHERE);
    // A VM that has started elsewhere does not go back to a host that returns.
    each[high].active_hosts = model_host_bit(2);
    model.hosts[0].unusable = model.hosts[1].unusable = NULL;
    restart_decide(&model, each);
    assert_int_equal(restart_position(&vms[high], &each[high]), 2);
    assert_int_equal(restart_position(&vms[large], &each[large]), 0);
}

static void test_planner(void **state)
{
    (void)state;
    begin(2, CAPACITY);
    size_t x = add_vm("x", 0, 10, 240);
    add_vm("y", 0, 10, 240);
    assert_int_equal(plan_and_apply(), 0); // uneven, but not busy
    vms[x].load[MODEL_CPU] = 900;
    vms[x + 1].is_fixed = true;
    assert_int_equal(plan_and_apply(), 1);
    vms[x + 1].load[MODEL_CPU] = 0;
    assert_int_equal(plan_and_apply(), 0); // the one busy VM would only take the load along
    begin(2, CAPACITY);
    for (int i = 0; i < 2; i++)
        vms[add_vm("disk", 0, 10, 0)].load[MODEL_DISK] = 400;
    assert_int_equal(plan_and_apply(), 1);
    assert_int_equal(moves[0].resource, MODEL_DISK);
    assert_int_equal(moves[0].from_percent[1], 40);
}

// Half of the hosts have four times the VMs of the others. Pairs of VMs have rules.
static void fill_large(void)
{
    begin(MODEL_HOSTS_MAX, 100000);
    model.hosts[MODEL_HOSTS_MAX - 1].unusable = "is in maintenance mode";
    while (model.vm_count < VMS_MAX) {
        int host = (int)(below(5) > 0 ? below(32) : 32 + below(31));
        size_t vm = add_vm("vm", host, 100 + below(900), below(1500));
        vms[vm].load[MODEL_DISK] = below(600);
        vms[vm].is_fixed = below(20) == 0;
        vms[vm].banned_hosts =
            below(10) == 0 ? UINT64_C(0xaaaaaaaaaaaaaaaa) & ~model_host_bit(host) : 0;
        if (vm % 10 == 1)
            vms[vm].host = vms[vm - 1].host;
        if (vm % 10 == 1 || (vm % 10 == 3 && vms[vm - 1].host != host))
            add_rule(vm % 10 == 1 ? MODEL_WITH : MODEL_APART, vm, vm - 1);
    }
}

static double highest_cpu(void)
{
    struct layout layout;
    double highest = 0;
    layout_init(&layout, &model);
    for (int host = 0; host < model.host_count; host++) {
        double usage = layout_usage(&layout, host, MODEL_CPU);
        highest = usage > highest ? usage : highest;
    }
    layout_deinit(&layout);
    return highest;
}

static void test_large_cluster_settles(void **state)
{
    TEXT(why, WHY_BYTES);
    (void)state;
    fill_large();
    assert_true(highest_cpu() > 1);
    for (int round = 0; plan_and_apply() > 0; round++)
        assert_true(round < 4);
    assert_true(highest_cpu() < 0.75);
    assert_true(admission_check(&model, 3, &why));
    // Each VM's load now varies by a fifth from plan to plan. None may go back where it came from.
    static uint64_t base[VMS_MAX], visited[VMS_MAX];
    for (size_t vm = 0; vm < VMS_MAX; vm++)
        base[vm] = vms[vm].load[MODEL_CPU];
    for (int round = 0; round < 10; round++) {
        for (size_t vm = 0; vm < VMS_MAX; vm++) {
            vms[vm].load[MODEL_CPU] = base[vm] * (80 + below(41)) / 100;
            visited[vm] |= model_host_bit(vms[vm].host);
        }
        for (size_t i = plan_and_apply(); i-- > 0;)
            assert_int_equal(visited[moves[i].vm] & model_host_bit(moves[i].to), 0);
    }
}

static void test_standby(void **state)
{
    struct layout layout;
    struct restart each[2] = {{.is_wanted = true}, {.is_wanted = true}};
    TEXT(why, WHY_BYTES);
    (void)state;
    begin(3, CAPACITY);
    size_t db = add_vm("db", 0, 400, 0), web = add_vm("web", 1, 300, 0);
    vms[db].standby = MODEL_NOWHERE;
    vms[db].standby_bytes = 800;
    layout_init(&layout, &model);
    assert_int_equal(layout_choose_standby(&layout, db, 0, &why), 2);
    assert_int_equal(layout_choose_standby(&layout, db, model_host_bit(2), &why), MODEL_NOWHERE);
    assert_string_equal(
        why.bytes, "b has 700 B of memory left, and needs 800 B (see `lunvm host overcommit`)");
    layout_deinit(&layout);

    // Its memory counts for all others, but not a second time for its own VM.
    vms[db].standby = 2;
    layout_init(&layout, &model);
    assert_false(layout_admits(&layout, web, 2, NULL));
    assert_true(layout_admits(&layout, db, 2, NULL));
    layout_deinit(&layout);
    restart_decide(&model, each);
    assert_int_equal(each[db].next, 2); // although b has more memory free
    assert_int_equal(each[web].next, 0);
    assert_true(admission_check(&model, 1, &why));
    vms[web].demand_bytes = 700;
    assert_false(admission_check(&model, 1, &why));

    model.hosts[2].unusable = "is down";
    vms[web].demand_bytes = 300;
    restart_decide(&model, each);
    assert_int_equal(each[db].next, 1);
}

// The figure of docs/reference/performance.md.
static int measure(void)
{
    fill_large();
    clock_t begun = clock();
    size_t count = rebalance_plan(&model, THRESHOLD, moves, MOVES_MAX);
    printf("64 hosts, 5000 VMs: %zu moves in %.0f ms\n", count,
           1000.0 * (double)(clock() - begun) / CLOCKS_PER_SEC);
    return 0;
}

int main(int argc, char **argv)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_choice),
        cmocka_unit_test(test_rules),
        cmocka_unit_test(test_admission),
        cmocka_unit_test(test_restart),
        cmocka_unit_test(test_planner),
        cmocka_unit_test(test_large_cluster_settles),
        cmocka_unit_test(test_standby),
        cmocka_unit_test(test_one_rule_with_and_without_protection),
        cmocka_unit_test(test_restarts_overcommit_by_the_ratio),
        cmocka_unit_test(test_preferences_block_nothing),
        cmocka_unit_test(test_following_preferences_ends),
    };
    if (argc == 2 && strcmp(argv[1], "--measure") == 0)
        return measure();
    return cmocka_run_group_tests_name("placement", tests, NULL, NULL);
}
