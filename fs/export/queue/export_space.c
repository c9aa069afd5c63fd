// SPDX-License-Identifier: Apache-2.0
#include "fs/export/queue/export_space.h"

#include <errno.h>
#include <linux/virtio_blk.h>

#include "base/host/clock.h"
#include "fs/export/queue/export_queue_private.h"

// The core looks at the free space so often for one request of each queue.
static const uint64_t look_again_ns = 500000000;

bool export_space_is_missing(int64_t error)
{
    return error == -ENOSPC || error == -EDQUOT;
}

static struct export_queue *queue_of(struct export_source *source)
{
    return (struct export_queue *)((char *)source - offsetof(struct export_queue, space_source));
}

// One at a time: where it finds none, the others need not ask.
static enum export_turn try_first(struct export_source *source)
{
    struct export_queue *queue = queue_of(source);
    struct export_request *request = TAILQ_FIRST(&queue->waiting);
    if (request != NULL) {
        TAILQ_REMOVE(&queue->waiting, request, waiting);
        export_request_again(request);
    }
    return EXPORT_IDLE;
}

void export_space_init(struct export_queue *queue)
{
    TAILQ_INIT(&queue->waiting);
    queue->space_source.serve = try_first;
}

static void tell(struct export_disk *disk)
{
    if (disk->space.changed != NULL)
        disk->space.changed(disk);
}

static void note_waiting(struct export_request *request)
{
    struct export_space *space = &request->disk->space;
    if (request->is_waiting)
        return;
    request->is_waiting = true;
    request->queue->waiting_count++;
    if (atomic_fetch_add(&space->waiting_count, 1) > 0)
        return;
    atomic_store(&space->waiting_since_s, clock_now_s(CLOCK_REALTIME));
    tell(request->disk);
}

static bool is_given_up(const struct export_space *space)
{
    uint64_t until_ms = atomic_load(&space->fails_until_ms);
    return until_ms != 0 && clock_now_ms(CLOCK_MONOTONIC) < until_ms;
}

void export_space_give_up(struct export_space *space, uint64_t duration_ms)
{
    atomic_store(&space->fails_until_ms, clock_now_ms(CLOCK_MONOTONIC) + duration_ms);
}

bool export_space_is_awaited(const struct export_request *request)
{
    return !is_given_up(&request->disk->space) &&
           (atomic_load(&request->disk->space.is_waited_for) ||
            atomic_load(&request->sender) == EXPORT_SENDER_CACHE);
}

bool export_space_wait(struct export_request *request)
{
    struct export_queue *queue = request->queue;
    bool is_awaited = export_space_is_awaited(request);
    if (queue->ring.problem != NULL || is_given_up(&request->disk->space) ||
        (!is_awaited && atomic_load(&request->sender) != EXPORT_SENDER_UNKNOWN))
        return false;
    note_waiting(request);
    lane_wait_set_cause(request->wait, REQUEST_FOR_SPACE);
    TAILQ_INSERT_TAIL(&queue->waiting, request, waiting);
    if (!is_awaited)
        queue->front->ask_for_sender(request);
    // Those that come later do not put the next look off.
    if (!queue->space_source.is_resting)
        export_lane_rest(queue->lane, &queue->space_source,
                         export_lane_now_ns(queue->lane) + look_again_ns);
    return true;
}

void export_space_try_now(struct export_queue *queue)
{
    export_lane_forget(queue->lane, &queue->space_source); // its rest
    export_lane_activate(queue->lane, &queue->space_source);
}

void export_space_leave(struct export_request *request)
{
    struct export_queue *queue = request->queue;
    if (!request->is_waiting)
        return;
    request->is_waiting = false;
    queue->waiting_count--;
    if (atomic_fetch_sub(&queue->disk->space.waiting_count, 1) == 1)
        tell(queue->disk);
    export_space_try_now(queue);
}

void export_space_stop(struct export_queue *queue, bool is_moved)
{
    struct export_request *request;
    bool is_kept = queue->ring.place.inflight != NULL && !is_moved &&
                   atomic_load(&queue->disk->space.is_waited_for);
    while ((request = TAILQ_FIRST(&queue->waiting)) != NULL) {
        TAILQ_REMOVE(&queue->waiting, request, waiting);
        if (is_kept)
            export_request_put_back(request);
        else
            export_request_answer(request, VIRTIO_BLK_S_IOERR, 0);
    }
    export_lane_forget(queue->lane, &queue->space_source);
}
