// SPDX-License-Identifier: Apache-2.0
#include "base/runtime/errand.h"

#include <errno.h>
#include <pthread.h>
#include <stdbool.h>

#include "base/runtime/coroutine.h"
#include "base/runtime/environment_event.h"

struct errand {
    struct environment_post done; // first
    struct environment *environment;
    int (*run)(void *argument);
    void *argument;
    int result;
    bool is_done;
    struct wait_queue waiter;
};

static void on_done(struct environment_post *post)
{
    struct errand *errand = (struct errand *)post;
    errand->is_done = true;
    wait_queue_wake_all(errand->environment->scheduler, &errand->waiter);
}

static void *run_errand(void *argument)
{
    struct errand *errand = argument;
    errand->result = errand->run(errand->argument);
    environment_event_post(errand->environment, &errand->done);
    return NULL;
}

int errand_run(struct environment *environment, int (*run)(void *argument), void *argument)
{
    struct errand errand = {
        .done.function = on_done, .environment = environment, .run = run, .argument = argument};
    pthread_t thread;
    wait_queue_init(&errand.waiter);
    if (pthread_create(&thread, NULL, run_errand, &errand) != 0)
        return -EAGAIN;
    while (!errand.is_done)
        wait_queue_wait(environment->scheduler, &errand.waiter);
    pthread_join(thread, NULL);
    return errand.result;
}
