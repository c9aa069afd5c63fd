// SPDX-License-Identifier: Apache-2.0
// libevent waits for descriptors; everything else is here: timers under one timerfd of
// CLOCK_BOOTTIME (libevent's own count CLOCK_MONOTONIC, which stands still while the machine
// sleeps), and a list of posts, with an eventfd for when the core sleeps.
#include "base/runtime/environment_event.h"

#include <event2/event.h>
#include <sched.h>
#include <stdlib.h>
#include <string.h>
#include <sys/eventfd.h>
#include <sys/random.h>
#include <sys/timerfd.h>
#include <time.h>
#include <unistd.h>

#include "base/check.h"
#include "base/host/clock.h"
#include "base/memory.h"
#include "base/random.h"
#include "base/runtime/coroutine.h"
#include "base/runtime/post_list.h"
#include "base/runtime/timer_heap.h"
#include "base/runtime/turn_lock.h"
#include "base/runtime/visitor_turn.h"

enum {
    AWAKE_NS = 50000,   // about what two wake-ups take
    LOOK_NS = 10000,    // for as long may descriptors and timers wait beside posts
    SLICE_NS = 1000000, // after this, coroutines that pause wait for the next turn (rule P4)
    CPU_SAMPLE_AGE_NS_MAX = 1000000,
    VISITOR_TURNS_MAX = 4, // its own post, lock messages, and what others post meanwhile
};

// Makes the timerfd be set again, which clears its expiration as a read would.
#define TIMER_EXPIRED (UINT64_MAX - 1)

struct event_environment {
    struct environment environment; // first: the environment is this
    struct event_base *base;
    struct event *timer_event;
    struct event *post_event;
    int timer_fd;
    int post_fd;
    struct timer_heap timers;
    uint64_t timer_set_ns; // what the timerfd stands at; 0: off
    bool is_firing;        // timers: the timerfd is set once, afterwards
    struct post_list posts;
    _Atomic bool is_asleep; // or about to: whoever posts wakes it
    _Atomic bool is_stopping;
    struct turn_lock turn_lock; // offered to visitors while the core sleeps in libevent
    _Atomic bool has_refused_visitor;
    bool has_visitor;
    bool defers_events; // a visitor has changed a watch, or has left coroutines that must run first
    bool may_stay_awake, stays_awake;          // for a moment behind its work
    bool has_slept;                            // just before this turn
    uint64_t looked_ns;                        // at descriptors and timers
    uint64_t turn_began_ns;                    // first callback of this turn; 0: none yet
    uint64_t cpu_sample_ns, cpu_sampled_at_ns; // the thread's CPU time, and when it was read
    struct environment_event_counters counters;
    struct random random;
};

struct environment_watch {
    struct event_environment *environment;
    struct event *event; // NULL while paused
    int fd;
    void (*ready)(void *argument, unsigned what);
    void *argument;
};

static struct event_environment *event_environment(struct environment *environment)
{
    return (struct event_environment *)environment;
}

uint64_t environment_event_now_ns(void)
{
    return clock_now_ns(CLOCK_BOOTTIME);
}

uint64_t environment_event_wall_ns_at(uint64_t boot_ns)
{
    return clock_now_ns(CLOCK_REALTIME) - (environment_event_now_ns() - boot_ns);
}

// Reading the CPU clock is a system call, which would cost as much as a short turn.
static void turn_begin(struct event_environment *self)
{
    if (self->turn_began_ns != 0)
        return;
    self->turn_began_ns = environment_event_now_ns();
    if (self->turn_began_ns - self->cpu_sampled_at_ns > CPU_SAMPLE_AGE_NS_MAX) {
        self->cpu_sample_ns = clock_now_ns(CLOCK_THREAD_CPUTIME_ID);
        self->cpu_sampled_at_ns = self->turn_began_ns;
    }
}

// False: the event is left alone, and fires again at the next look. Posts are run after the look,
// so those of its callbacks need no wake-up.
static bool begin_event(struct event_environment *self)
{
    turn_lock_reclaim(&self->turn_lock);
    atomic_store(&self->is_asleep, false);
    if (self->defers_events)
        return false;
    turn_begin(self);
    return true;
}

static void raise_maximum(_Atomic uint64_t *maximum, uint64_t value)
{
    if (value > atomic_load_explicit(maximum, memory_order_relaxed))
        atomic_store_explicit(maximum, value, memory_order_relaxed);
}

static void measure_slice(struct event_environment *self)
{
    struct environment_event_counters *counters = &self->counters;
    uint64_t us = (environment_event_now_ns() - self->turn_began_ns) / 1000;
    raise_maximum(&counters->core_slice_us_max, us);
    if (us <= atomic_load_explicit(&counters->core_slice_cpu_us_max, memory_order_relaxed))
        return;
    uint64_t cpu_us = (clock_now_ns(CLOCK_THREAD_CPUTIME_ID) - self->cpu_sample_ns) / 1000;
    raise_maximum(&counters->core_slice_cpu_us_max, cpu_us < us ? cpu_us : us);
}

static bool is_slice_over(void *context)
{
    const struct event_environment *self = context;
    return environment_event_now_ns() - self->turn_began_ns >= SLICE_NS;
}

static void turn_end(struct event_environment *self)
{
    turn_begin(self);
    scheduler_run_slice(self->environment.scheduler, is_slice_over, self);
    measure_slice(self);
    atomic_fetch_add_explicit(&self->counters.turns, 1, memory_order_relaxed);
    self->turn_began_ns = 0;
}

// --- timers ----------------------------------------------------------------------------------

static void timer_set(struct event_environment *self)
{
    uint64_t at_ns = timer_heap_next_ns(&self->timers); // 0 switches the timerfd off
    if (at_ns == self->timer_set_ns || self->is_firing)
        return;
    self->timer_set_ns = at_ns;
    struct itimerspec spec = {.it_value = {.tv_sec = (time_t)(at_ns / 1000000000u),
                                           .tv_nsec = (long)(at_ns % 1000000000u)}};
    CHECK(timerfd_settime(self->timer_fd, TFD_TIMER_ABSTIME, &spec, NULL) == 0);
}

static void timer_arm(struct environment *environment, struct environment_timer *timer,
                      uint64_t at_boot_ns)
{
    struct event_environment *self = event_environment(environment);
    timer_heap_arm(&self->timers, timer, at_boot_ns);
    timer_set(self);
}

static void timer_disarm(struct environment *environment, struct environment_timer *timer)
{
    struct event_environment *self = event_environment(environment);
    if (timer->implementation == NULL)
        return;
    timer_heap_disarm(&self->timers, timer);
    timer_set(self);
}

// Each timer that was due when this began fires at most once more than it was armed, so a timer
// that arms itself for a past moment cannot keep the loop here.
static void timers_fire(evutil_socket_t fd, short what, void *argument)
{
    struct event_environment *self = argument;
    (void)fd, (void)what;
    if (!begin_event(self))
        return;
    self->is_firing = true;
    uint64_t now_ns = environment_event_now_ns();
    struct environment_timer *timer;
    for (size_t left = self->timers.count; left > 0; left--) {
        if ((timer = timer_heap_take(&self->timers, now_ns)) == NULL)
            break;
        timer->fire(timer);
    }
    self->is_firing = false;
    self->timer_set_ns = TIMER_EXPIRED;
    timer_set(self);
}

// --- posts -----------------------------------------------------------------------------------

static void wake(struct event_environment *self)
{
    uint64_t one = 1;
    CHECK(write(self->post_fd, &one, sizeof(one)) == sizeof(one));
}

// Whoever posts looks behind that whether the core sleeps, and the core looks for posts behind
// saying that it will: one of the two sees the other. That takes sequential consistency.
void environment_event_post(struct environment *environment, struct environment_post *post)
{
    struct event_environment *self = event_environment(environment);
    post_list_add(&self->posts, post);
    if (atomic_load(&self->is_asleep) && atomic_exchange(&self->is_asleep, false))
        wake(self);
}

static void posts_run(struct event_environment *self)
{
    struct environment_post *post;
    turn_begin(self);
    post_list_gather(&self->posts); // what is posted meanwhile has the next turn
    while ((post = post_list_take(&self->posts)) != NULL) {
        atomic_fetch_add_explicit(&self->counters.posts, 1, memory_order_relaxed);
        post->function(post); // may post it again
    }
}

// The posts themselves are run behind this.
static void woken(evutil_socket_t fd, short what, void *argument)
{
    struct event_environment *self = argument;
    uint64_t count;
    (void)what;
    turn_lock_reclaim(&self->turn_lock);
    ssize_t got = read(fd, &count, sizeof(count));
    (void)got;
}

void environment_event_post_cancel(struct environment *environment, struct environment_post *post)
{
    CHECK(post != NULL);
    post_list_remove(&event_environment(environment)->posts, post);
}

// --- descriptors -----------------------------------------------------------------------------

static void watch_ready(evutil_socket_t fd, short what, void *argument)
{
    struct environment_watch *watch = argument;
    struct event_environment *self = watch->environment;
    (void)fd;
    if (!begin_event(self))
        return; // the watch may be gone
    unsigned interest = 0;
    if (what & EV_READ)
        interest |= ENVIRONMENT_READABLE;
    if (what & EV_WRITE)
        interest |= ENVIRONMENT_WRITABLE;
    watch->ready(watch->argument, interest); // the watch may be gone now
}

struct environment_watch *environment_event_watch_fd(struct environment *environment, int fd,
                                                     unsigned interest,
                                                     void (*ready)(void *argument, unsigned what),
                                                     void *argument)
{
    struct environment_watch *watch = calloc(1, sizeof(*watch));
    CHECK(watch != NULL);
    *watch = (struct environment_watch){.environment = event_environment(environment),
                                        .fd = fd,
                                        .ready = ready,
                                        .argument = argument};
    environment_event_watch_change(watch, interest);
    return watch;
}

// libevent may be changed from a callback, but not beside its wait. So a visitor wakes the core,
// which then stands at the start of a callback until the visitor leaves.
static void stop_libevent_for_visitor(struct event_environment *self)
{
    wake(self);
    turn_lock_wait_for_owner(&self->turn_lock);
    self->defers_events = true;
}

void environment_event_watch_change(struct environment_watch *watch, unsigned interest)
{
    if (watch->environment->has_visitor)
        stop_libevent_for_visitor(watch->environment);
    if (watch->event != NULL)
        event_free(watch->event);
    watch->event = NULL;
    if (interest == 0)
        return;
    short what = EV_PERSIST;
    if (interest & ENVIRONMENT_READABLE)
        what |= EV_READ;
    if (interest & ENVIRONMENT_WRITABLE)
        what |= EV_WRITE;
    watch->event = event_new(watch->environment->base, watch->fd, what, watch_ready, watch);
    CHECK(watch->event != NULL && event_add(watch->event, NULL) == 0);
}

void environment_event_unwatch(struct environment_watch *watch)
{
    environment_event_watch_change(watch, 0);
    free(watch);
}

// --- the loop --------------------------------------------------------------------------------

static uint64_t operation_boot_ns(struct environment *environment)
{
    (void)environment;
    return clock_now_ns(CLOCK_BOOTTIME);
}

static int64_t operation_wall_ns(struct environment *environment)
{
    (void)environment;
    return (int64_t)clock_now_ns(CLOCK_REALTIME);
}

static uint64_t operation_random_u64(struct environment *environment)
{
    return random_u64(&event_environment(environment)->random);
}

static const struct environment_operations operations = {
    .boot_ns = operation_boot_ns,
    .wall_ns = operation_wall_ns,
    .random_u64 = operation_random_u64,
    .timer_arm = timer_arm,
    .timer_disarm = timer_disarm,
};

static struct event *persistent_event(struct event_base *base, int fd, event_callback_fn function,
                                      void *argument)
{
    struct event *event = event_new(base, fd, EV_READ | EV_PERSIST, function, argument);
    CHECK(event != NULL && event_add(event, NULL) == 0);
    return event;
}

static struct event_base *base_new(void)
{
    struct event_config *config = event_config_new();
    CHECK(config != NULL);
    event_config_set_flag(config, EVENT_BASE_FLAG_NOLOCK); // one thread; others post
    struct event_base *base = event_base_new_with_config(config);
    event_config_free(config);
    CHECK(base != NULL);
    return base;
}

struct environment *environment_event_new(struct scheduler *scheduler)
{
    struct event_environment *self = calloc(1, sizeof(*self));
    CHECK(self != NULL);
    self->environment = (struct environment){.operations = &operations, .scheduler = scheduler};
    uint64_t seed;
    CHECK(getrandom(&seed, sizeof(seed), 0) == sizeof(seed));
    random_init(&self->random, seed);
    turn_lock_init(&self->turn_lock);
    self->base = base_new();
    self->timer_fd = timerfd_create(CLOCK_BOOTTIME, TFD_NONBLOCK | TFD_CLOEXEC);
    self->post_fd = eventfd(0, EFD_NONBLOCK | EFD_CLOEXEC);
    CHECK(self->timer_fd >= 0 && self->post_fd >= 0);
    self->timer_event = persistent_event(self->base, self->timer_fd, timers_fire, self);
    self->post_event = persistent_event(self->base, self->post_fd, woken, self);
    self->may_stay_awake = sysconf(_SC_NPROCESSORS_ONLN) > 1;
    return &self->environment;
}

void environment_event_free(struct environment *environment)
{
    struct event_environment *self = event_environment(environment);
    timer_heap_deinit(&self->timers);
    turn_lock_deinit(&self->turn_lock);
    event_free(self->timer_event);
    event_free(self->post_event);
    event_base_free(self->base);
    close(self->timer_fd);
    close(self->post_fd);
    free(self);
}

// Descriptors and timers: runs what they have.
static void look(struct event_environment *self, int how)
{
    CHECK(event_base_loop(self->base, how) == 0);
    turn_lock_reclaim(&self->turn_lock);
    self->looked_ns = environment_event_now_ns();
}

static bool has_work(const struct event_environment *self)
{
    return !post_list_is_empty(&self->posts) || self->turn_began_ns != 0 ||
           scheduler_has_ready(self->environment.scheduler);
}

static void stay_awake(struct event_environment *self, uint64_t until_ns)
{
    uint64_t now_ns;
    while (!has_work(self) && (now_ns = environment_event_now_ns()) < until_ns) {
        if (now_ns - self->looked_ns >= LOOK_NS)
            look(self, EVLOOP_ONCE | EVLOOP_NONBLOCK);
        sched_yield(); // whoever has something to do goes first
    }
}

// False if it has not served descriptors and timers.
static bool sleep_until_woken(struct event_environment *self)
{
    atomic_store(&self->is_asleep, true);
    bool sleeps = post_list_is_empty(&self->posts);
    if (sleeps) {
        turn_lock_offer(&self->turn_lock);
        look(self, EVLOOP_ONCE);
    }
    atomic_store(&self->is_asleep, false);
    if (self->defers_events) {
        self->defers_events = false;
        turn_end(self); // a coroutine that was woken runs before the next event
        return false;
    }
    return sleeps;
}

// To be woken takes longer than most of what the core is asked for. So it stays awake for a moment
// if its last rest was shorter than that, and a question of this node's ended it: other nodes take
// longer. A visitor is faster still, and needs the core asleep.
static void wait_for_work(struct event_environment *self)
{
    uint64_t began_ns = environment_event_now_ns();
    bool may_skip_look = self->has_slept && !post_list_is_empty(&self->posts) &&
                         !scheduler_has_ready(self->environment.scheduler);
    if (self->stays_awake)
        stay_awake(self, began_ns + AWAKE_NS);
    self->has_slept = !has_work(self) && sleep_until_woken(self);
    uint64_t now_ns = environment_event_now_ns();
    bool has_refused_visitor = atomic_exchange(&self->has_refused_visitor, false);
    self->stays_awake = self->may_stay_awake && !has_refused_visitor &&
                        now_ns - began_ns < AWAKE_NS && !post_list_is_empty(&self->posts);
    // What the first turn after a sleep has posted, such as its lock messages, runs without delay.
    if (now_ns - self->looked_ns >= LOOK_NS && !may_skip_look)
        look(self, EVLOOP_ONCE | EVLOOP_NONBLOCK);
}

void environment_event_run(struct environment *environment)
{
    struct event_environment *self = event_environment(environment);
    self->cpu_sampled_at_ns = 0; // the last sample may be another thread's
    turn_end(self);              // what was made ready before the loop began
    while (!atomic_load_explicit(&self->is_stopping, memory_order_acquire) ||
           scheduler_has_ready(environment->scheduler)) {
        wait_for_work(self);
        posts_run(self);
        turn_end(self);
    }
    atomic_store_explicit(&self->is_stopping, false, memory_order_relaxed);
}

static void set_visitor(struct event_environment *self, bool has_visitor)
{
    self->has_visitor = has_visitor;
    scheduler_set_visitor(self->environment.scheduler, has_visitor);
    self->cpu_sampled_at_ns = 0; // the sample is another thread's
}

// No thread wakes the core while the visitor is at work. Afterwards the visitor looks for posts as
// the core does before it sleeps. If it leaves coroutines, the core counts as woken, which keeps
// the next visitor out.
static void run_visitor_turns(struct event_environment *self)
{
    bool leaves_coroutines = false;
    unsigned turn_count = 0;
    set_visitor(self, true);
    do {
        posts_run(self);
        turn_end(self);
        leaves_coroutines = scheduler_has_ready(self->environment.scheduler);
    } while (!leaves_coroutines && !post_list_is_empty(&self->posts) &&
             ++turn_count < VISITOR_TURNS_MAX);
    set_visitor(self, false);
    self->defers_events |= leaves_coroutines;
    atomic_store(&self->is_asleep, !leaves_coroutines);
    bool leaves_posts = !post_list_is_empty(&self->posts);
    turn_lock_leave(&self->turn_lock);
    if (leaves_coroutines || (leaves_posts && atomic_exchange(&self->is_asleep, false)))
        wake(self);
}

void environment_event_post_as_visitor(struct environment *environment,
                                       struct environment_post *post)
{
    struct event_environment *self = event_environment(environment);
    if (!turn_lock_try(&self->turn_lock)) {
        atomic_store_explicit(&self->has_refused_visitor, true, memory_order_relaxed);
        environment_event_post(environment, post);
        return;
    }
    post_list_add(&self->posts, post);
    if (atomic_exchange(&self->is_asleep, false))
        run_visitor_turns(self);
    else
        turn_lock_leave(&self->turn_lock); // another thread has woken the core
}

void environment_event_stop(struct environment *environment)
{
    struct event_environment *self = event_environment(environment);
    atomic_store_explicit(&self->is_stopping, true, memory_order_release);
    wake(self);
}

const struct environment_event_counters *
environment_event_counters(const struct environment *environment)
{
    return &((const struct event_environment *)environment)->counters;
}
