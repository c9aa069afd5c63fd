// SPDX-License-Identifier: Apache-2.0
// Long work on the metadata thread: a pause lets the event loop run, and the longest slice is
// measured in CPU time.
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include <cmocka.h>

#include "base/hash_limit.h"
#include "base/memory.h"
#include "base/runtime/coroutine.h"
#include "base/runtime/environment_event.h"

static const uint64_t ms = 1000000;

struct world {
    struct environment_timer timer; // first
    struct scheduler *scheduler;
    struct environment *environment;
    struct coroutine *sleeper;
    bool has_fired, saw_timer, has_woken, has_ended;
};

static uint64_t cpu_ns(void)
{
    struct timespec now;
    clock_gettime(CLOCK_THREAD_CPUTIME_ID, &now);
    return (uint64_t)now.tv_sec * 1000 * ms + (uint64_t)now.tv_nsec;
}

// Runs `function` in the real event loop, which it stops. The longest slice in CPU time.
static uint64_t run(struct world *world, void (*function)(void *world))
{
    world->scheduler = scheduler_new();
    world->environment = environment_event_new(world->scheduler);
    coroutine_start(world->scheduler, "test", function, world);
    environment_event_run(world->environment);
    uint64_t us = environment_event_counters(world->environment)->core_slice_cpu_us_max;
    environment_event_free(world->environment);
    scheduler_free(world->scheduler);
    return us * 1000;
}

static void fire(struct environment_timer *timer)
{
    ((struct world *)timer)->has_fired = true;
}

static void work_until_timer(void *argument)
{
    struct world *world = argument;
    uint64_t end_ns = cpu_ns() + 3000 * ms;
    world->timer.fire = fire;
    environment_timer_arm(world->environment, &world->timer,
                          environment_boot_ns(world->environment) + 5 * ms);
    for (size_t i = 0; !world->has_fired && cpu_ns() < end_ns; i++)
        coroutine_pause_in_loop(world->scheduler, i);
    world->saw_timer = world->has_fired;
    environment_event_stop(world->environment);
}

static void test_timer_fires_during_long_work(void **state)
{
    struct world world = {0};
    (void)state;
    run(&world, work_until_timer);
    assert_true(world.saw_timer);
}

static void compute(void *argument)
{
    struct world *world = argument;
    for (uint64_t end_ns = cpu_ns() + 30 * ms; cpu_ns() < end_ns;)
        continue;
    environment_event_stop(world->environment);
}

static void block(void *argument)
{
    struct world *world = argument;
    nanosleep(&(struct timespec){.tv_nsec = (long)(300 * ms)}, NULL);
    environment_event_stop(world->environment);
}

static void test_slice_is_counted_in_cpu_time(void **state)
{
    struct world world = {0};
    (void)state;
    assert_true(run(&world, compute) >= 29 * ms);
    assert_true(run(&world, block) < 300 * ms);
}

static void sleep_once(void *argument)
{
    struct world *world = argument;
    coroutine_wait(world->scheduler);
    world->has_woken = true;
}

static void wake_and_pause(void *argument)
{
    struct world *world = argument;
    coroutine_wake(world->scheduler, world->sleeper);
    coroutine_pause(world->scheduler);
    world->has_ended = true;
}

static bool is_over(void *context)
{
    (void)context;
    return true;
}

// Code that wakes a coroutine relies on its running before the next timer or message.
static void test_only_pauses_are_postponed(void **state)
{
    struct world world = {.scheduler = scheduler_new()};
    (void)state;
    world.sleeper = coroutine_start(world.scheduler, "sleeper", sleep_once, &world);
    coroutine_start(world.scheduler, "worker", wake_and_pause, &world);
    scheduler_run_slice(world.scheduler, is_over, NULL);
    assert_true(world.has_woken);
    assert_false(world.has_ended);
    assert_true(scheduler_has_ready(world.scheduler));
    scheduler_run_slice(world.scheduler, is_over, NULL);
    assert_true(world.has_ended);
    scheduler_free(world.scheduler);
}

struct step_log {
    struct scheduler *scheduler;
    char steps[8];
};

static void take_two_steps(void *argument)
{
    struct step_log *log = argument;
    coroutine_enter_background(log->scheduler);
    coroutine_pause(log->scheduler);
    log->steps[strlen(log->steps)] = 'b';
}

static void serve_request(void *argument)
{
    struct step_log *log = argument;
    log->steps[strlen(log->steps)] = 'r';
}

static void test_request_overtakes_the_background(void **state)
{
    struct step_log log = {scheduler_new(), ""};
    (void)state;
    for (int i = 0; i < 3; i++)
        coroutine_start(log.scheduler, "background", take_two_steps, &log);
    scheduler_run_slice(log.scheduler, is_over, NULL);
    for (int i = 0; i < 2; i++) {
        coroutine_start(log.scheduler, "request", serve_request, &log);
        scheduler_run_slice(log.scheduler, is_over, NULL);
    }
    assert_true(scheduler_has_ready(log.scheduler));
    scheduler_run(log.scheduler);
    assert_string_equal(log.steps, "rbrbb");
    scheduler_free(log.scheduler);
}

struct element {
    uint64_t key;
    UT_hash_handle hh;
};

static void test_large_table_is_not_rehashed(void **state)
{
    enum { SMALL = 20000, COUNT = 150000 };
    struct element *elements = memory_new(COUNT * sizeof(*elements)), *table = NULL, *found;
    (void)state;
    for (uint64_t i = 0; i < COUNT; i++) {
        elements[i].key = i;
        HASH_ADD(hh, table, key, sizeof(i), &elements[i]);
        if (i >= SMALL)
            assert_int_equal(table->hh.tbl->num_buckets, HASH_BUCKETS_MAX);
    }
    for (uint64_t i = 0; i < COUNT; i++) {
        HASH_FIND(hh, table, &i, sizeof(i), found);
        assert_ptr_equal(found, &elements[i]);
        HASH_DELETE(hh, table, found);
    }
    assert_null(table);
    free(elements);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_timer_fires_during_long_work),
        cmocka_unit_test(test_slice_is_counted_in_cpu_time),
        cmocka_unit_test(test_only_pauses_are_postponed),
        cmocka_unit_test(test_request_overtakes_the_background),
        cmocka_unit_test(test_large_table_is_not_rehashed),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
