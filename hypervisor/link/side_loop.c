// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/link/side_loop.h"

#include <errno.h>
#include <event2/event.h>
#include <pthread.h>
#include <semaphore.h>
#include <stdbool.h>
#include <sys/eventfd.h>
#include <unistd.h>

#include "base/check.h"

struct side_loop {
    struct event_base *base;
    pthread_t thread;
    bool is_running;
    pthread_mutex_t turn; // of the thread that has entered
    int knock;
    sem_t rests, continues;
};

// The handlers of pthread_atfork(3) take no argument.
static struct side_loop only = {.turn = PTHREAD_MUTEX_INITIALIZER};
static _Thread_local bool is_current;
static _Thread_local unsigned own_depth;

static void rest(int knock, short what, void *context)
{
    struct side_loop *loop = context;
    eventfd_t count;
    (void)what;
    CHECK(eventfd_read(knock, &count) == 0);
    sem_post(&loop->rests);
    TEMP_FAILURE_RETRY(sem_wait(&loop->continues));
    event_base_update_cache_time(loop->base);
}

static void *run(void *context)
{
    const struct side_loop *loop = context;
    is_current = true;
    CHECK(event_base_dispatch(loop->base) == 0);
    return NULL;
}

static bool must_wait_for(const struct side_loop *loop)
{
    return loop != NULL && loop->is_running && !is_current;
}

void side_loop_enter(struct side_loop *loop)
{
    if (!must_wait_for(loop) || own_depth++ > 0)
        return;
    pthread_mutex_lock(&loop->turn);
    CHECK(eventfd_write(loop->knock, 1) == 0);
    TEMP_FAILURE_RETRY(sem_wait(&loop->rests));
}

void side_loop_leave(struct side_loop *loop)
{
    if (!must_wait_for(loop) || --own_depth > 0)
        return;
    sem_post(&loop->continues);
    pthread_mutex_unlock(&loop->turn);
}

unsigned side_loop_leave_all(struct side_loop *loop)
{
    unsigned depth = own_depth;
    for (unsigned i = 0; i < depth; i++)
        side_loop_leave(loop);
    return depth;
}

void side_loop_reenter(struct side_loop *loop, unsigned depth)
{
    for (unsigned i = 0; i < depth; i++)
        side_loop_enter(loop);
}

static void before_fork(void)
{
    side_loop_enter(&only);
}

static void after_fork_in_parent(void)
{
    side_loop_leave(&only);
}

static void after_fork_in_child(void)
{
    only.is_running = false;
}

struct side_loop *side_loop_start(void)
{
    struct side_loop *loop = &only;
    CHECK(loop->base == NULL);
    loop->base = event_base_new();
    loop->knock = eventfd(0, EFD_CLOEXEC);
    CHECK(loop->base != NULL && loop->knock >= 0 && sem_init(&loop->rests, 0, 0) == 0 &&
          sem_init(&loop->continues, 0, 0) == 0);
    struct event *knocks = event_new(loop->base, loop->knock, EV_READ | EV_PERSIST, rest, loop);
    loop->is_running = true;
    CHECK(knocks != NULL && event_add(knocks, NULL) == 0 &&
          pthread_atfork(before_fork, after_fork_in_parent, after_fork_in_child) == 0 &&
          pthread_create(&loop->thread, NULL, run, loop) == 0);
    return loop;
}

void side_loop_stop(struct side_loop *loop)
{
    side_loop_enter(loop);
    event_base_loopbreak(loop->base);
    side_loop_leave(loop);
    pthread_join(loop->thread, NULL);
    loop->is_running = false;
}

struct event_base *side_loop_get_base(const struct side_loop *loop)
{
    return loop->base;
}
