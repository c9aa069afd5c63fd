// SPDX-License-Identifier: Apache-2.0
// Descriptors are watched edge-triggered, so an eventfd is never read: each write to it wakes.
// Completions are taken from the ring that the kernel shares with us (struct aio_ring), which costs
// no system call.
#include "fs/export/queue/export_lane.h"

#include <errno.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/epoll.h>
#include <sys/eventfd.h>
#include <time.h>
#include <unistd.h>

#include "base/block/io_meter.h"
#include "base/check.h"
#include "base/host/clock.h"

enum {
    TRANSFERS_MAX = 1024, // in flight
    FORWARDED_MAX = 1024, // with the core; each takes a stack and a buffer there
    BATCH_MAX = 128,      // of one turn of the loop
    EVENTS_MAX = 64,
    RING_MAGIC = 0xa10a10a1,
};

// The head of what io_setup returns a pointer to (linux fs/aio.c), as fio and others read it.
struct completion_ring {
    unsigned id, size;
    unsigned head; // ours
    unsigned tail; // the kernel's
    unsigned magic, compat_features, incompat_features, header_bytes;
    struct io_event events[];
};

struct call {
    bool (*step)(void *argument);
    void *argument;
    bool is_done;
    TAILQ_ENTRY(call) link;
};

struct export_lane {
    pthread_t thread;
    int epoll, wake, completed; // eventfds
    io_context_t aio;
    struct export_waiter *waiter;
    uint64_t now_ns;
    struct lun_meter *meter;
    TAILQ_HEAD(source_turns, export_source) active;
    TAILQ_HEAD(, export_source) unsettled;
    LIST_HEAD(, export_source) resting;
    struct iocb *batch[BATCH_MAX];
    unsigned batch_count;
    unsigned in_flight; // those of the batch included
    unsigned forwarded_count;
    _Atomic(struct export_post *) posts;
    atomic_bool must_end;
    pthread_mutex_t mutex; // of what follows
    pthread_cond_t called;
    TAILQ_HEAD(, call) calls;
    atomic_uint call_count;
};

// --- transfers ---------------------------------------------------------------------------------

static struct export_transfer *transfer_of(struct iocb *iocb)
{
    return (struct export_transfer *)(void *)iocb;
}

static void complete(struct export_lane *lane, struct iocb *iocb, long result)
{
    struct export_transfer *transfer = transfer_of(iocb);
    lane->in_flight--;
    transfer->complete(transfer, result);
}

// The kernel holds requests back until it has prepared all of a call's. A LUN with little to do
// gets the first ones soon: else LUN, lane and guest would work one after the other.
static unsigned portion(const struct export_lane *lane, unsigned left)
{
    unsigned most = 4 + (lane->in_flight - left) / 8;
    return left < most ? left : most;
}

// The kernel refuses to take more: the rest is tried again when something has completed; if nothing
// is in flight, it is its answer.
static void submit_batch(struct export_lane *lane)
{
    unsigned done = 0;
    while (done < lane->batch_count) {
        int result =
            io_submit(lane->aio, portion(lane, lane->batch_count - done), lane->batch + done);
        if (result > 0)
            done += (unsigned)result;
        else if (result == -EAGAIN && lane->in_flight > lane->batch_count - done)
            break;
        else if (result != -EINTR)
            complete(lane, lane->batch[done++], result == 0 ? -EIO : result);
    }
    lane->batch_count -= done;
    for (unsigned i = 0; i < lane->batch_count; i++)
        lane->batch[i] = lane->batch[done + i];
}

bool export_lane_has_room(const struct export_lane *lane, unsigned count)
{
    return lane->in_flight + count <= TRANSFERS_MAX && lane->batch_count + count <= BATCH_MAX;
}

void export_lane_submit(struct export_lane *lane, struct export_transfer *transfer)
{
    CHECK(export_lane_has_room(lane, 1));
    io_set_eventfd(&transfer->iocb, lane->completed);
    lane->batch[lane->batch_count++] = &transfer->iocb;
    lane->in_flight++;
}

static void reap_by_call(struct export_lane *lane)
{
    struct io_event events[EVENTS_MAX];
    struct timespec no_wait = {0};
    int count = io_getevents(lane->aio, 0, EVENTS_MAX, events, &no_wait);
    for (int i = 0; i < count; i++)
        complete(lane, events[i].obj, (long)events[i].res);
}

static void reap(struct export_lane *lane)
{
    struct completion_ring *ring = (struct completion_ring *)lane->aio;
    if (lane->in_flight == 0)
        return;
    if (ring->magic != RING_MAGIC || ring->incompat_features != 0) {
        reap_by_call(lane);
        return;
    }
    unsigned head = ring->head;
    while (head != __atomic_load_n(&ring->tail, __ATOMIC_ACQUIRE)) {
        struct io_event event = ring->events[head];
        head = (head + 1) % ring->size;
        __atomic_store_n(&ring->head, head, __ATOMIC_RELEASE);
        complete(lane, event.obj, (long)event.res);
    }
}

// --- requests with the core --------------------------------------------------------------------

void export_lane_note_forwarded(struct export_lane *lane)
{
    lane->forwarded_count++;
}

void export_lane_note_returned(struct export_lane *lane)
{
    CHECK(lane->forwarded_count > 0);
    lane->forwarded_count--;
}

bool export_lane_is_congested(const struct export_lane *lane)
{
    return lane->forwarded_count >= FORWARDED_MAX;
}

// --- sources -----------------------------------------------------------------------------------

int export_lane_watch(struct export_lane *lane, int eventfd, struct export_source *source)
{
    struct epoll_event event = {.events = EPOLLIN | EPOLLET, .data.ptr = source};
    return epoll_ctl(lane->epoll, EPOLL_CTL_ADD, eventfd, &event) == 0 ? 0 : -errno;
}

void export_lane_unwatch(struct export_lane *lane, int eventfd)
{
    epoll_ctl(lane->epoll, EPOLL_CTL_DEL, eventfd, NULL);
}

void export_lane_activate(struct export_lane *lane, struct export_source *source)
{
    if (source->is_active || source->is_resting)
        return;
    source->is_active = true;
    TAILQ_INSERT_TAIL(&lane->active, source, turn);
}

void export_lane_rest(struct export_lane *lane, struct export_source *source, uint64_t until_ns)
{
    source->rests_until_ns = until_ns;
    if (source->is_resting)
        return;
    source->is_resting = true;
    LIST_INSERT_HEAD(&lane->resting, source, resting);
}

static void end_rest(struct export_source *source)
{
    if (source->is_resting)
        LIST_REMOVE(source, resting);
    source->is_resting = false;
}

void export_lane_unsettle(struct export_lane *lane, struct export_source *source)
{
    if (source->is_unsettled)
        return;
    source->is_unsettled = true;
    TAILQ_INSERT_TAIL(&lane->unsettled, source, unsettled);
}

void export_lane_forget(struct export_lane *lane, struct export_source *source)
{
    end_rest(source);
    if (source->is_active)
        TAILQ_REMOVE(&lane->active, source, turn);
    if (source->is_unsettled)
        TAILQ_REMOVE(&lane->unsettled, source, unsettled);
    source->is_active = source->is_unsettled = false;
}

static void settle(struct export_lane *lane)
{
    struct export_source *source;
    while ((source = TAILQ_FIRST(&lane->unsettled)) != NULL) {
        TAILQ_REMOVE(&lane->unsettled, source, unsettled);
        source->is_unsettled = false;
        source->settle(source);
    }
}

static void wake_rested(struct export_lane *lane)
{
    struct export_source *source = LIST_FIRST(&lane->resting);
    while (source != NULL) {
        struct export_source *next = LIST_NEXT(source, resting);
        if (source->rests_until_ns <= lane->now_ns) {
            end_rest(source);
            export_lane_activate(lane, source);
        }
        source = next;
    }
}

// One turn for each that is active now.
static void serve(struct export_lane *lane)
{
    struct source_turns turns = TAILQ_HEAD_INITIALIZER(turns);
    struct export_source *source;
    TAILQ_CONCAT(&turns, &lane->active, turn);
    while ((source = TAILQ_FIRST(&turns)) != NULL) {
        TAILQ_REMOVE(&turns, source, turn);
        source->is_active = false;
        if (source->serve(source) == EXPORT_AGAIN)
            export_lane_activate(lane, source);
    }
}

// --- from other threads ------------------------------------------------------------------------

static void wake(struct export_lane *lane)
{
    uint64_t one = 1;
    ssize_t written = write(lane->wake, &one, sizeof(one));
    (void)written; // a counter of 64 bits does not fill up
}

void export_lane_post(struct export_lane *lane, struct export_post *post)
{
    struct export_post *first = atomic_load_explicit(&lane->posts, memory_order_relaxed);
    do {
        post->next = first;
    } while (!atomic_compare_exchange_weak_explicit(&lane->posts, &first, post,
                                                    memory_order_acq_rel, memory_order_relaxed));
    if (first == NULL)
        wake(lane);
}

static void run_posts(struct export_lane *lane)
{
    if (atomic_load_explicit(&lane->posts, memory_order_relaxed) == NULL)
        return;
    struct export_post *post = atomic_exchange(&lane->posts, NULL);
    while (post != NULL) {
        struct export_post *next = post->next;
        post->function(post);
        post = next;
    }
}

void export_lane_call(struct export_lane *lane, bool (*step)(void *argument), void *argument)
{
    struct call call = {.step = step, .argument = argument};
    pthread_mutex_lock(&lane->mutex);
    TAILQ_INSERT_TAIL(&lane->calls, &call, link);
    atomic_fetch_add(&lane->call_count, 1);
    wake(lane);
    while (!call.is_done)
        pthread_cond_wait(&lane->called, &lane->mutex);
    pthread_mutex_unlock(&lane->mutex);
}

static void run_calls(struct export_lane *lane)
{
    if (atomic_load_explicit(&lane->call_count, memory_order_acquire) == 0)
        return;
    pthread_mutex_lock(&lane->mutex);
    struct call *call = TAILQ_FIRST(&lane->calls);
    while (call != NULL) {
        struct call *next = TAILQ_NEXT(call, link);
        if (call->step(call->argument)) {
            TAILQ_REMOVE(&lane->calls, call, link);
            atomic_fetch_sub(&lane->call_count, 1);
            call->is_done = true;
        }
        call = next;
    }
    pthread_cond_broadcast(&lane->called);
    pthread_mutex_unlock(&lane->mutex);
}

// --- the loop ----------------------------------------------------------------------------------

void export_lane_note_time(struct export_lane *lane)
{
    lane->now_ns = clock_now_ns(CLOCK_MONOTONIC);
}

uint64_t export_lane_now_ns(const struct export_lane *lane)
{
    return lane->now_ns;
}

// A source that waits for room is active all the time, and completions will wake us.
static int sleep_ms(struct export_lane *lane)
{
    const struct export_source *source;
    if (!TAILQ_EMPTY(&lane->active) && export_lane_has_room(lane, BATCH_MAX / 2))
        return 0;
    int ms = -1;
    LIST_FOREACH (source, &lane->resting, resting) {
        uint64_t left_ns =
            source->rests_until_ns > lane->now_ns ? source->rests_until_ns - lane->now_ns : 0;
        int left_ms = (int)(left_ns / 1000000) + 1;
        ms = ms < 0 || left_ms < ms ? left_ms : ms;
    }
    return ms;
}

void export_lane_set_waiter(struct export_lane *lane, struct export_waiter *waiter)
{
    CHECK(lane->waiter == NULL);
    lane->waiter = waiter;
    waiter->lane = lane;
}

struct export_waiter *export_lane_waiter(const struct export_lane *lane)
{
    return lane->waiter;
}

static int wait_for_events(struct export_lane *lane, struct epoll_event events[EVENTS_MAX])
{
    if (lane->waiter == NULL)
        return epoll_wait(lane->epoll, events, EVENTS_MAX, sleep_ms(lane));
    if (!lane->waiter->wait(lane->waiter, lane->epoll, sleep_ms(lane)))
        return 0;
    return epoll_wait(lane->epoll, events, EVENTS_MAX, 0);
}

static void *run(void *argument)
{
    struct export_lane *lane = argument;
    struct epoll_event events[EVENTS_MAX];
    while (!atomic_load_explicit(&lane->must_end, memory_order_relaxed)) {
        int count = wait_for_events(lane, events);
        if (lane->waiter == NULL)
            export_lane_note_time(lane);
        for (int i = 0; i < count; i++) {
            if (events[i].data.ptr != NULL)
                export_lane_activate(lane, events[i].data.ptr);
        }
        run_posts(lane);
        reap(lane);
        settle(lane);
        run_calls(lane);
        wake_rested(lane);
        serve(lane);
        submit_batch(lane);
        settle(lane);
    }
    return NULL;
}

// --- life --------------------------------------------------------------------------------------

static int lane_open(struct export_lane *lane)
{
    lane->epoll = epoll_create1(EPOLL_CLOEXEC);
    lane->wake = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK);
    lane->completed = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK);
    if (lane->epoll < 0 || lane->wake < 0 || lane->completed < 0)
        return -errno;
    int result = io_setup(TRANSFERS_MAX, &lane->aio);
    if (result == 0)
        result = export_lane_watch(lane, lane->wake, NULL);
    if (result == 0)
        result = export_lane_watch(lane, lane->completed, NULL);
    return result;
}

static void lane_close(struct export_lane *lane)
{
    if (lane->waiter != NULL)
        lane->waiter->free(lane->waiter);
    if (lane->aio != NULL)
        io_destroy(lane->aio);
    const int descriptors[] = {lane->epoll, lane->wake, lane->completed};
    for (unsigned i = 0; i < 3; i++) {
        if (descriptors[i] >= 0)
            close(descriptors[i]);
    }
    pthread_cond_destroy(&lane->called);
    pthread_mutex_destroy(&lane->mutex);
    free(lane);
}

int export_lane_new(unsigned number, struct export_lane **out)
{
    struct export_lane *lane = calloc(1, sizeof(*lane));
    char name[16];
    if (lane == NULL)
        return -ENOMEM;
    TAILQ_INIT(&lane->active);
    TAILQ_INIT(&lane->unsettled);
    TAILQ_INIT(&lane->calls);
    pthread_mutex_init(&lane->mutex, NULL);
    pthread_cond_init(&lane->called, NULL);
    int result = lane_open(lane);
    if (result == 0)
        result = -pthread_create(&lane->thread, NULL, run, lane);
    if (result != 0) {
        lane_close(lane);
        return result;
    }
    snprintf(name, sizeof(name), "lunfs-disk%u", number);
    pthread_setname_np(lane->thread, name);
    *out = lane;
    return 0;
}

void export_lane_free(struct export_lane *lane)
{
    CHECK(lane->in_flight == 0);
    atomic_store(&lane->must_end, true);
    wake(lane);
    pthread_join(lane->thread, NULL);
    lane_close(lane);
}

void export_lane_count(struct export_lane *lane, const struct lun_map *luns)
{
    lane->meter = lun_meter_new(luns);
}

struct lun_meter *export_lane_meter(const struct export_lane *lane, const struct lun_map *luns)
{
    return lane->meter != NULL && lane->meter->map == luns ? lane->meter : NULL;
}
