// SPDX-License-Identifier: Apache-2.0
// The real event loop, asked by several threads at once, with timers and a descriptor that is
// watched and dropped all the time. Some ask again at once, so that the core stays awake, and some
// rest, so that it has to be woken: a wake-up that is lost hangs here.
#include <pthread.h>
#include <sched.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <unistd.h>

#include <cmocka.h>

#include "base/check.h"
#include "base/runtime/coroutine.h"
#include "base/runtime/environment_event.h"
#include "base/runtime/post_list.h"
#include "base/runtime/visitor_turn.h"

enum { ASKERS = 3, ROUNDS = 600, REST_US_MAX = 120 };

struct asker {
    struct environment_post post; // first
    struct world *world;
    unsigned number;
    struct coroutine *coroutine; // of the round before: goes on in this one
    _Atomic bool is_answered;
    pthread_t thread;
};

struct world {
    struct scheduler *scheduler;
    struct environment *environment;
    struct environment_timer timer;
    struct environment_watch *watch;
    int pipe[2];
    unsigned rounds, ready, ticks;
    unsigned askers_left;
    struct asker askers[ASKERS];
};

static void answer(void *argument)
{
    struct asker *asker = argument;
    struct world *world = asker->world;
    asker->coroutine = coroutine_current(world->scheduler);
    coroutine_wait(world->scheduler);
    world->rounds++;
    atomic_store(&asker->is_answered, true);
}

static void on_ready(void *argument, unsigned what)
{
    struct world *world = argument;
    assert_int_equal(what, ENVIRONMENT_READABLE);
    world->ready++;
}

static void watch_anew(struct world *world)
{
    if (world->watch != NULL)
        environment_event_unwatch(world->watch);
    world->watch = environment_event_watch_fd(world->environment, world->pipe[0],
                                              ENVIRONMENT_READABLE, on_ready, world);
}

// Every second post begins an answer, the next one has it given.
static void on_post(struct environment_post *post)
{
    struct asker *asker = (struct asker *)post;
    struct coroutine *coroutine = asker->coroutine;
    asker->coroutine = NULL;
    if (coroutine != NULL) {
        coroutine_wake(asker->world->scheduler, coroutine);
        return;
    }
    watch_anew(asker->world);
    coroutine_start(asker->world->scheduler, "answer", answer, asker);
    atomic_store(&asker->is_answered, true);
}

static void on_timer(struct environment_timer *timer)
{
    struct world *world = (struct world *)((char *)timer - offsetof(struct world, timer));
    world->ticks++;
    environment_timer_arm(world->environment, timer, environment_event_now_ns() + 100000);
}

static void on_last(struct environment_post *post)
{
    struct world *world = ((struct asker *)post)->world;
    if (--world->askers_left > 0)
        return;
    environment_event_unwatch(world->watch);
    environment_timer_disarm(world->environment, &world->timer);
    environment_event_stop(world->environment);
}

static void *ask(void *argument)
{
    struct asker *asker = argument;
    struct environment *environment = asker->world->environment;
    for (unsigned i = 0; i < 2 * ROUNDS; i++) {
        atomic_store(&asker->is_answered, false);
        environment_event_post(environment, &asker->post);
        while (!atomic_load(&asker->is_answered))
            sched_yield();
        if (asker->number > 0)
            usleep(i * asker->number % REST_US_MAX);
    }
    asker->post.function = on_last;
    environment_event_post(environment, &asker->post);
    return NULL;
}

static void test_asked_by_threads(void **state)
{
    (void)state;
    struct world *world = calloc(1, sizeof(*world));
    CHECK(world != NULL && pipe(world->pipe) == 0 && write(world->pipe[1], "x", 1) == 1);
    world->scheduler = scheduler_new();
    world->environment = environment_event_new(world->scheduler);
    world->timer.fire = on_timer;
    world->askers_left = ASKERS;
    on_timer(&world->timer);
    for (unsigned i = 0; i < ASKERS; i++) {
        struct asker *asker = &world->askers[i];
        *asker = (struct asker){{.function = on_post}, .world = world, .number = i};
        CHECK(pthread_create(&asker->thread, NULL, ask, asker) == 0);
    }
    environment_event_run(world->environment);
    for (unsigned i = 0; i < ASKERS; i++)
        pthread_join(world->askers[i].thread, NULL);
    assert_int_equal(world->rounds, ASKERS * ROUNDS);
    assert_int_equal(atomic_load(&environment_event_counters(world->environment)->posts),
                     ASKERS * (2 * ROUNDS + 1));
    assert_true(world->ready > 0 && world->ticks > 0);
    environment_event_free(world->environment);
    scheduler_free(world->scheduler);
    close(world->pipe[0]);
    close(world->pipe[1]);
    free(world);
}

// --- visitors ------------------------------------------------------------------------------------

enum { VISITOR_ROUNDS = 200 };

struct visited {
    struct scheduler *scheduler;
    struct environment *environment;
    pthread_t core;
    struct environment_watch *watch; // of a pipe that each request makes readable
    int pipe[2];
    unsigned requests, bytes_read, ready_count; // not atomic: one thread runs at a time
    _Atomic unsigned visitors_left;
};

struct visitor {
    struct environment_post post; // first
    struct visited *visited;
    bool is_movable;
    bool was_served_by_visitor;
    _Atomic bool is_answered;
    pthread_t thread;
};

static void on_byte(void *argument, unsigned what)
{
    struct visited *visited = argument;
    char byte;
    CHECK(what == ENVIRONMENT_READABLE && pthread_equal(pthread_self(), visited->core));
    CHECK(read(visited->pipe[0], &byte, 1) == 1);
    CHECK(visited->ready_count == 0);
    visited->bytes_read++;
}

// Not movable, so a visitor leaves it to the core, which must run it before any event.
static void follow(void *argument)
{
    struct visited *visited = argument;
    visited->ready_count--;
}

// The core wakes for the byte, and the watch that it wakes for may be gone by then.
static void serve(void *argument)
{
    struct visitor *visitor = argument;
    struct visited *visited = visitor->visited;
    visitor->was_served_by_visitor = !pthread_equal(pthread_self(), visited->core);
    CHECK(visitor->is_movable || !visitor->was_served_by_visitor);
    visited->requests++;
    CHECK(write(visited->pipe[1], "x", 1) == 1);
    if (visited->requests % 3 == 0) {
        environment_event_unwatch(visited->watch);
        visited->watch = environment_event_watch_fd(visited->environment, visited->pipe[0],
                                                    ENVIRONMENT_READABLE, on_byte, visited);
    }
    visited->ready_count++;
    coroutine_start(visited->scheduler, "follow", follow, visited);
    environment_sleep(visited->environment, 1000);
    atomic_store(&visitor->is_answered, true);
}

static void on_request(struct environment_post *post)
{
    struct visitor *visitor = (struct visitor *)post;
    struct coroutine *coroutine =
        coroutine_start(visitor->visited->scheduler, "serve", serve, visitor);
    if (visitor->is_movable)
        coroutine_set_movable(coroutine);
}

// Continues until it has been a visitor at least once, however busy the host is.
static void *visit(void *argument)
{
    struct visitor *visitor = argument;
    bool was_visitor = false;
    for (unsigned i = 0; i < VISITOR_ROUNDS || !was_visitor; i++) {
        visitor->is_movable = i % 4 != 0;
        atomic_store(&visitor->is_answered, false);
        environment_event_post_as_visitor(visitor->visited->environment, &visitor->post);
        while (!atomic_load(&visitor->is_answered))
            usleep(20);
        was_visitor |= visitor->was_served_by_visitor;
    }
    if (atomic_fetch_sub(&visitor->visited->visitors_left, 1) == 1)
        environment_event_stop(visitor->visited->environment);
    return NULL;
}

static void test_visitors_take_turns(void **state)
{
    (void)state;
    struct visited visited = {.scheduler = scheduler_new(), .core = pthread_self()};
    struct visitor visitors[ASKERS];
    CHECK(pipe(visited.pipe) == 0);
    visited.visitors_left = ASKERS;
    visited.environment = environment_event_new(visited.scheduler);
    visited.watch = environment_event_watch_fd(visited.environment, visited.pipe[0],
                                               ENVIRONMENT_READABLE, on_byte, &visited);
    for (unsigned i = 0; i < ASKERS; i++) {
        visitors[i] = (struct visitor){{.function = on_request}, .visited = &visited};
        CHECK(pthread_create(&visitors[i].thread, NULL, visit, &visitors[i]) == 0);
    }
    environment_event_run(visited.environment);
    for (unsigned i = 0; i < ASKERS; i++)
        pthread_join(visitors[i].thread, NULL);
    assert_true(visited.requests >= ASKERS * VISITOR_ROUNDS);
    assert_true(visited.bytes_read > 0);
    environment_event_unwatch(visited.watch);
    environment_event_free(visited.environment);
    scheduler_free(visited.scheduler);
    close(visited.pipe[0]);
    close(visited.pipe[1]);
}

// --- posts -------------------------------------------------------------------------------------

static void count_down(struct environment_post *post)
{
    struct asker *asker = (struct asker *)post;
    if (++asker->number == 3)
        environment_event_stop(asker->world->environment);
    else
        environment_event_post(asker->world->environment, post);
}

// A post that is made again from within waits for the next turn; one that is taken back never runs.
static void test_posted_again(void **state)
{
    (void)state;
    struct world world = {.scheduler = scheduler_new()};
    struct asker again = {{.function = count_down}, .world = &world};
    struct asker gone = {{.function = on_last}, .world = &world};
    world.environment = environment_event_new(world.scheduler);
    environment_event_post(world.environment, &again.post);
    environment_event_post(world.environment, &gone.post);
    environment_event_post_cancel(world.environment, &gone.post);
    environment_event_run(world.environment);
    assert_int_equal(again.number, 3);
    assert_true(atomic_load(&environment_event_counters(world.environment)->turns) >= 3);
    environment_event_free(world.environment);
    scheduler_free(world.scheduler);
}

// The FUSE server does this when a coroutine takes the forwarded requests before their post has
// run.
static void test_posted_while_queued(void **state)
{
    (void)state;
    struct post_list list = {0};
    struct environment_post twice = {0}, other = {0};
    post_list_add(&list, &twice);
    post_list_gather(&list);
    post_list_add(&list, &other);
    post_list_add(&list, &twice);
    post_list_gather(&list);
    assert_ptr_equal(post_list_take(&list), &twice);
    assert_ptr_equal(post_list_take(&list), &other);
    assert_true(post_list_is_empty(&list));
    post_list_add(&list, &twice);
    post_list_remove(&list, &twice);
    post_list_add(&list, &twice);
    assert_false(post_list_is_empty(&list));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_asked_by_threads),
        cmocka_unit_test(test_visitors_take_turns),
        cmocka_unit_test(test_posted_again),
        cmocka_unit_test(test_posted_while_queued),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
