// SPDX-License-Identifier: Apache-2.0
#include "fs/export/queue/export_queue_private.h"

#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/check.h"
#include "base/memory.h"

enum { TURN_REQUESTS = 32, TURN_BYTES = 2 << 20 }; // then the neighbours have theirs

// Also on a congested lane, so that disks that wait for a lock do not stop the others (I6).
enum { QUEUE_FORWARDED_MIN = 2 };

// --- a turn --------------------------------------------------------------------------------------

static void settle(struct export_source *source)
{
    struct export_queue *queue = (struct export_queue *)source;
    uint64_t one = 1;
    if (queue->ring.problem != NULL || !virtio_ring_publish(&queue->ring) || queue->call < 0)
        return;
    ssize_t written = write(queue->call, &one, sizeof(one));
    (void)written; // full: the guest has been called and has not looked yet
}

// Records are first used in ascending order, and only then touched.
static struct lane_wait *wait_record(struct export_queue *queue, unsigned index)
{
    if (index == atomic_load_explicit(&queue->wait_count, memory_order_relaxed)) {
        memset(&queue->waits[index], 0, sizeof(*queue->waits));
        atomic_store_explicit(&queue->wait_count, index + 1, memory_order_release);
    }
    return &queue->waits[index];
}

// NULL: all `depth` are in flight.
static struct export_request *first_unused(struct export_queue *queue, unsigned depth)
{
    // Their pages are touched when they are needed: most queues are shallow, and a guest that moves
    // waits for their start.
    if (queue->unused == NULL && queue->in_flight < depth) {
        struct export_request *request = queue->unused = &queue->requests[queue->in_flight];
        memset(request, 0, offsetof(struct export_request, chain.vectors));
        request->queue = queue;
        request->disk = queue->disk;
        request->wait = wait_record(queue, queue->in_flight);
    }
    return queue->unused;
}

struct export_request *export_queue_take_request(struct export_queue *queue, unsigned depth)
{
    struct export_request *request = first_unused(queue, depth);
    CHECK(request != NULL);
    queue->unused = request->next_unused;
    queue->in_flight++;
    return request;
}

// The next request of the ring; NULL: there is none, or the guest was cut off.
static struct export_request *take(struct export_queue *queue)
{
    struct export_request *request = first_unused(queue, queue->ring.place.size);
    if (request != NULL && virtio_ring_take(&queue->ring, &request->chain)) {
        queue->unused = request->next_unused;
        queue->in_flight++;
        const char *why =
            virtio_block_decode(&queue->disk->block, &request->chain, &request->block);
        if (why == NULL)
            return request;
        queue->ring.problem = why;
        export_request_put_back(request);
    }
    if (queue->ring.problem != NULL)
        export_queue_break(queue, queue->ring.problem);
    return NULL;
}

bool export_queue_await_turn(struct export_queue *queue)
{
    uint64_t until_ns =
        share_pace_admit(&queue->disk->pace, &queue->meter, export_lane_now_ns(queue->lane));
    if (until_ns != 0)
        export_lane_rest(queue->lane, &queue->source, until_ns);
    return until_ns == 0;
}

bool export_queue_hold_back(struct export_queue *queue)
{
    queue->is_held_back =
        queue->forwarded_count >= QUEUE_FORWARDED_MIN && export_lane_is_congested(queue->lane);
    return queue->is_held_back;
}

static enum export_turn serve(struct export_source *source)
{
    struct export_queue *queue = (struct export_queue *)source;
    uint64_t bytes = 0, now_ns = export_lane_now_ns(queue->lane);
    if (!queue->is_started || queue->is_stopping || queue->ring.problem != NULL)
        return EXPORT_IDLE;
    virtio_ring_wake(&queue->ring);
    for (unsigned i = 0; i < TURN_REQUESTS && bytes < TURN_BYTES; i++) {
        if (!export_lane_has_room(queue->lane, EXPORT_PIECES_MAX))
            return EXPORT_AGAIN;
        if (export_queue_hold_back(queue))
            return EXPORT_IDLE;
        if (export_limit_next_ns(&queue->disk->limit) > now_ns) {
            export_lane_rest(queue->lane, source, export_limit_next_ns(&queue->disk->limit));
            return EXPORT_IDLE;
        }
        // A ring that is catching up delays a pause or a migration.
        bool is_paced = share_pace_is_on(&queue->disk->pace) && !queue->is_catching_up;
        if (is_paced && share_pace_is_throttled(&queue->disk->pace) &&
            virtio_ring_has_more(&queue->ring) && !export_queue_await_turn(queue))
            return EXPORT_IDLE;
        struct export_request *request = take(queue);
        if (request == NULL && queue->is_catching_up) // the lane must not sleep before stop_step
            return EXPORT_AGAIN;
        if (request == NULL)
            return queue->ring.problem != NULL || virtio_ring_sleep(&queue->ring) ? EXPORT_IDLE
                                                                                  : EXPORT_AGAIN;
        bytes += request->block.length;
        export_limit_charge(&queue->disk->limit, now_ns, export_request_data_bytes(request));
        if (is_paced)
            share_pace_start(&queue->disk->pace, &queue->meter, export_request_data_bytes(request));
        export_request_begin(request);
    }
    return EXPORT_AGAIN;
}

// --- life ----------------------------------------------------------------------------------------

struct export_queue *export_queue_new(struct export_disk *disk, struct export_lane *lane)
{
    struct export_queue *queue = memory_new(sizeof(*queue));
    queue->source.serve = serve;
    queue->source.settle = settle;
    export_space_init(queue);
    queue->disk = disk;
    queue->lane = lane;
    queue->kick = queue->call = -1;
    return queue;
}

void export_queue_free(struct export_queue *queue)
{
    CHECK(!queue->is_started);
    free(queue->waits);
    free(queue);
}

bool export_queue_is_started(const struct export_queue *queue)
{
    return queue->is_started;
}

const struct lane_counters *export_queue_counters(const struct export_queue *queue)
{
    return &queue->counters;
}

const struct io_meter *export_queue_io_meter(const struct export_queue *queue)
{
    return &queue->io_meter;
}

const struct share_meter *export_queue_meter(const struct export_queue *queue)
{
    return &queue->meter;
}

void export_queue_visit_waits(struct export_queue *queue, uint64_t boot_ns,
                              request_wait_visit *visit, void *context)
{
    unsigned count = atomic_load_explicit(&queue->wait_count, memory_order_acquire);
    struct request_wait wait;
    for (unsigned i = 0; i < count; i++) {
        if (lane_wait_read(&queue->waits[i], boot_ns, &wait))
            visit(context, &wait);
    }
}

void export_queue_attach(struct export_queue *queue, struct export_front *front,
                         enum export_turn (*turn)(struct export_source *source), unsigned depth)
{
    CHECK(!queue->is_started && queue->waits == NULL);
    queue->front = front;
    queue->lun_meter = export_lane_meter(queue->lane, queue->disk->volume->luns);
    queue->source.serve = turn;
    queue->waits = memory_resize(NULL, depth, sizeof(*queue->waits));
    queue->requests = memory_resize(NULL, depth, sizeof(*queue->requests));
    queue->is_started = true;
}

void export_queue_detach(struct export_queue *queue)
{
    CHECK(queue->in_flight == 0);
    free(queue->requests);
    queue->requests = queue->unused = NULL;
    queue->front = NULL;
    queue->is_started = false;
}

static bool start_step(void *argument)
{
    struct export_queue *queue = argument;
    queue->lun_meter = export_lane_meter(queue->lane, queue->disk->volume->luns);
    queue->is_started = export_lane_watch(queue->lane, queue->kick, &queue->source) == 0;
    // What was offered before: nobody kicks for it again.
    if (queue->is_started)
        export_lane_activate(queue->lane, &queue->source);
    return true;
}

const char *export_queue_start(struct export_queue *queue, const struct guest_memory *memory,
                               const struct virtio_ring_place *place, int kick, int call,
                               bool writes_through)
{
    CHECK(!queue->is_started);
    if (!virtio_ring_open(&queue->ring, memory, place))
        return queue->ring.problem;
    queue->memory = memory;
    queue->writes_through = writes_through;
    queue->kick = kick;
    queue->call = call;
    if (queue->waits == NULL)
        queue->waits = memory_resize(NULL, VIRTIO_RING_SIZE_MAX, sizeof(*queue->waits));
    queue->requests = malloc(place->size * sizeof(*queue->requests));
    if (queue->requests == NULL)
        return "out of memory for a queue";
    queue->unused = NULL;
    export_lane_call(queue->lane, start_step, queue);
    if (queue->is_started)
        return NULL;
    free(queue->requests);
    return "the kick file descriptor of a ring is not an eventfd";
}

// The disk was deleted, and that was its guest's last hope of space: it is told so.
static bool disappoint(struct export_queue *queue)
{
    if (queue->waiting_count == 0 || atomic_load(&queue->disk->space.is_waited_for))
        return true;
    export_space_stop(queue, false);
    settle(&queue->source);
    return queue->waiting_count == 0;
}

static bool hang_up_step(void *argument)
{
    struct export_queue *queue = argument;
    if (!disappoint(queue))
        return false;
    if (queue->ring.problem == NULL)
        queue->ring.problem = "the front end has disconnected";
    return true;
}

struct stop {
    struct export_queue *queue;
    enum export_stop how;
};

// The ring's base counts requests that were found in the inflight region as taken, and the region
// does not go with a guest that migrates.
static bool has_backlog(const struct export_queue *queue)
{
    return queue->ring.problem == NULL && queue->ring.resumed_next < queue->ring.resumed_count;
}

static bool stop_step(void *argument)
{
    const struct stop *stop = argument;
    struct export_queue *queue = stop->queue;
    queue->is_catching_up = stop->how == EXPORT_STOP_RETURNED && has_backlog(queue);
    if (queue->is_catching_up)
        return false;
    queue->is_stopping = true;
    export_space_stop(queue, stop->how == EXPORT_STOP_RETURNED && queue->memory->log != NULL);
    if (queue->in_flight > 0)
        return false;
    settle(&queue->source);
    export_lane_forget(queue->lane, &queue->source);
    export_lane_unwatch(queue->lane, queue->kick);
    queue->is_started = queue->is_stopping = false;
    return true;
}

uint16_t export_queue_stop(struct export_queue *queue, enum export_stop how)
{
    struct stop stop = {queue, how};
    CHECK(queue->is_started);
    if (how == EXPORT_STOP_GONE)
        export_lane_call(queue->lane, hang_up_step, queue);
    export_lane_call(queue->lane, stop_step, &stop);
    free(queue->requests);
    queue->requests = NULL;
    return virtio_ring_base(&queue->ring);
}

struct call_change {
    struct export_queue *queue;
    int call;
};

static bool call_step(void *argument)
{
    const struct call_change *change = argument;
    change->queue->call = change->call;
    return true;
}

void export_queue_set_call(struct export_queue *queue, int call)
{
    struct call_change change = {queue, call};
    export_lane_call(queue->lane, call_step, &change);
}
