// SPDX-License-Identifier: Apache-2.0
#include "fs/export/blockdev/blockdev_queue.h"

#include <errno.h>
#include <sys/eventfd.h>

#include "base/block/block_device.h"
#include "fs/export/blockdev/blockdev_transport.h"
#include "fs/lanes/io_buffers.h"
#include "fs/volume/gate.h"

enum { TURN_REQUESTS = 32, TURN_BYTES = 2 << 20 };

static bool is_change(enum virtio_block_kind kind)
{
    return kind != VIRTIO_BLOCK_READ && kind != VIRTIO_BLOCK_FLUSH;
}

static bool is_write(const struct blockdev_slot *slot)
{
    return is_change(slot->block.kind);
}

static struct blockdev_slot *pop(struct blockdev_slots *list)
{
    struct blockdev_slot *slot = TAILQ_FIRST(list);
    if (slot != NULL)
        TAILQ_REMOVE(list, slot, link);
    return slot;
}

// --- data ----------------------------------------------------------------------------------------

static void drop_buffer(struct blockdev_slot *slot)
{
    if (slot->buffer != NULL)
        io_buffers_give(slot->queue->requests->disk->buffers, slot->buffer, slot->block.length);
    slot->buffer = NULL;
}

static int load(struct export_request *request)
{
    struct blockdev_slot *slot = blockdev_slot_of(request);
    if (slot->buffer != NULL || !blockdev_slot_has_data(slot))
        return 0;
    slot->buffer = io_buffers_take(request->disk->buffers, slot->block.length);
    if (slot->buffer == NULL)
        return -ENOMEM;
    slot->vector.iov_base = slot->buffer;
    return is_write(slot) ? slot->queue->transport->copy(slot) : 0;
}

void blockdev_queue_repeat(struct export_request *request)
{
    struct blockdev_slot *slot = blockdev_slot_of(request);
    slot->is_retried = true;
    export_request_put_back(request);
    TAILQ_INSERT_HEAD(&slot->queue->ready, slot, link);
    export_lane_activate(request->queue->lane, &request->queue->source);
}

// --- answers -------------------------------------------------------------------------------------

// A node that has lost the volume answers nothing: the kernel gives the request to the next worker
// (rule 36).
static void finish(struct blockdev_slot *slot, int error)
{
    struct blockdev_queue *queue = slot->queue;
    struct export_queue *requests = queue->requests;
    if (error != 0 && gate_has_ended(requests->disk->volume->gate))
        export_queue_break(requests, "this node has lost access to the volume");
    if (error == 0 && slot->block.kind == VIRTIO_BLOCK_READ && slot->buffer != NULL)
        error = slot->queue->transport->copy(slot);
    drop_buffer(slot);
    if (requests->ring.problem != NULL && !queue->is_failing)
        TAILQ_INSERT_TAIL(&queue->held, slot, link);
    else
        queue->transport->answer(slot, error);
}

static void answer(struct export_request *request, int error)
{
    finish(blockdev_slot_of(request), error);
}

// --- requests ------------------------------------------------------------------------------------

// The file may have been truncated while the export was in standby.
static bool is_valid(const struct blockdev_slot *slot)
{
    const struct virtio_block_disk *disk = &slot->queue->requests->disk->block;
    return slot->block.kind != VIRTIO_BLOCK_ANSWERED && !(disk->is_read_only && is_write(slot)) &&
           slot->block.offset + slot->block.length <=
               __atomic_load_n(&disk->size_bytes, __ATOMIC_RELAXED);
}

// Without a buffer the vector is never dereferenced: any aligned address serves as its base.
static void begin(struct blockdev_slot *slot)
{
    struct blockdev_queue *queue = slot->queue;
    if (queue->is_failing || !is_valid(slot)) {
        finish(slot, -EIO);
        return;
    }
    struct export_request *request =
        export_queue_take_request(queue->requests, BLOCKDEV_QUEUE_DEPTH);
    request->chain.head = blockdev_slot_tag(slot);
    request->block = slot->block;
    request->result = 0;
    request->routes = slot->origin.routes;
    atomic_store(&request->sender, slot->origin.sender);
    slot->vector = (struct iovec){slot->buffer != NULL ? slot->buffer : (void *)BLOCK_BYTES,
                                  slot->block.length};
    int result = slot->origin.has_pages && !slot->is_retried ? 0 : load(request);
    if (result == 0) {
        export_request_begin(request);
        return;
    }
    export_request_put_back(request);
    finish(slot, result);
}

// A request that is retried has been charged to the limits already.
static enum export_turn serve(struct export_source *source)
{
    struct export_queue *requests = (struct export_queue *)source;
    struct blockdev_queue *queue = (struct blockdev_queue *)requests->front;
    struct export_limit *limit = &requests->disk->limit;
    uint64_t bytes = 0, now_ns = export_lane_now_ns(requests->lane);
    for (unsigned i = 0; !TAILQ_EMPTY(&queue->ready); i++) {
        struct blockdev_slot *slot = TAILQ_FIRST(&queue->ready);
        if (i == TURN_REQUESTS || bytes >= TURN_BYTES ||
            !export_lane_has_room(requests->lane, EXPORT_PIECES_MAX))
            return EXPORT_AGAIN;
        if (export_queue_hold_back(requests))
            break;
        bool is_charged = !slot->is_retried && !queue->is_failing;
        if (is_charged && export_limit_next_ns(limit) > now_ns) {
            export_lane_rest(requests->lane, source, export_limit_next_ns(limit));
            break;
        }
        bool is_paced = is_charged && share_pace_is_on(&requests->disk->pace);
        if (is_paced && !export_queue_await_turn(requests))
            break;
        uint64_t length = blockdev_slot_has_data(slot) ? slot->block.length : 0;
        if (is_charged)
            export_limit_charge(limit, now_ns, length);
        if (is_paced)
            share_pace_start(&requests->disk->pace, &requests->meter, length);
        bytes += length;
        begin(pop(&queue->ready));
    }
    return EXPORT_IDLE;
}

static bool is_covered(enum blockdev_admission admitted, enum virtio_block_kind kind,
                       const struct blockdev_origin *origin)
{
    return admitted == BLOCKDEV_ADMIT_UNLOCKED_READS
               ? origin->is_unlocked
               : admitted != BLOCKDEV_ADMIT_NONE && !is_change(kind);
}

bool blockdev_queue_admits(const struct blockdev_queue *queue, enum virtio_block_kind kind,
                           const struct blockdev_origin *origin)
{
    return queue->is_open ? !origin->is_other_writer : is_covered(queue->lasting, kind, origin);
}

void blockdev_queue_receive(struct blockdev_slot *slot, const struct virtio_block_request *block,
                            const struct blockdev_origin *origin)
{
    struct blockdev_queue *queue = slot->queue;
    struct export_queue *requests = queue->requests;
    slot->block = *block;
    slot->block.vectors = &slot->vector;
    slot->block.vector_count = 1;
    slot->origin = *origin;
    slot->is_retried = slot->is_surveyed = false;
    bool is_admitted = blockdev_queue_admits(queue, block->kind, origin);
    if (queue->is_failing || (is_admitted && requests->ring.problem == NULL)) {
        TAILQ_INSERT_TAIL(&queue->ready, slot, link);
        export_lane_activate(requests->lane, &requests->source);
    } else {
        TAILQ_INSERT_TAIL(&queue->held, slot, link);
        eventfd_write(queue->attention, 1);
    }
}

// --- admission -----------------------------------------------------------------------------------

static void check_readers(struct blockdev_queue *queue, bool is_on)
{
    if (queue->transport->check_readers != NULL)
        queue->transport->check_readers(queue, is_on);
}

struct opening {
    struct blockdev_queue *queue;
    pid_t writer;
};

static bool open_step(void *argument)
{
    const struct opening *opening = argument;
    struct blockdev_queue *queue = opening->queue;
    queue->is_open = true;
    check_readers(queue, false);
    if (queue->transport->expect_writer != NULL)
        queue->transport->expect_writer(queue, opening->writer);
    if (queue->requests->ring.problem != NULL && !queue->is_failing)
        return true;
    TAILQ_CONCAT(&queue->ready, &queue->surveyed, link);
    struct blockdev_slots others = TAILQ_HEAD_INITIALIZER(others);
    for (struct blockdev_slot *slot; (slot = pop(&queue->held)) != NULL;) {
        struct blockdev_slots *list =
            opening->writer != 0 && slot->origin.is_other_writer ? &others : &queue->ready;
        TAILQ_INSERT_TAIL(list, slot, link);
    }
    TAILQ_CONCAT(&queue->held, &others, link);
    if (!TAILQ_EMPTY(&queue->held))
        eventfd_write(queue->attention, 1);
    export_lane_activate(queue->requests->lane, &queue->requests->source);
    return true;
}

static bool close_step(void *argument)
{
    struct blockdev_queue *queue = argument;
    struct export_queue *requests = queue->requests;
    struct export_request *request;
    queue->is_open = false;
    queue->lasting = BLOCKDEV_ADMIT_NONE;
    while ((request = TAILQ_FIRST(&requests->waiting)) != NULL) {
        struct blockdev_slot *slot = blockdev_slot_of(request);
        TAILQ_REMOVE(&requests->waiting, request, waiting);
        export_request_put_back(request);
        TAILQ_INSERT_TAIL(&queue->ready, slot, link);
    }
    for (struct blockdev_slot *slot; (slot = pop(&queue->ready)) != NULL;) {
        drop_buffer(slot);
        TAILQ_INSERT_TAIL(&queue->held, slot, link);
    }
    bool is_quiet = queue->transport->quiesce == NULL || queue->transport->quiesce(queue);
    if (!is_quiet || requests->in_flight > 0)
        return false;
    export_lane_forget(requests->lane, &requests->source);
    export_lane_forget(requests->lane, &requests->space_source);
    if (!TAILQ_EMPTY(&queue->held))
        eventfd_write(queue->attention, 1);
    return true;
}

static bool fail_step(void *argument)
{
    struct blockdev_queue *queue = argument;
    queue->is_failing = true;
    return close_step(queue) && open_step(&(struct opening){queue, 0});
}

void blockdev_queue_open(struct blockdev_queue *queue, pid_t writer)
{
    export_lane_call(queue->requests->lane, open_step, &(struct opening){queue, writer});
}

void blockdev_queue_close(struct blockdev_queue *queue)
{
    export_lane_call(queue->requests->lane, close_step, queue);
}

void blockdev_queue_fail_all(struct blockdev_queue *queue)
{
    export_lane_call(queue->requests->lane, fail_step, queue);
}

struct admission {
    struct blockdev_queue *queue;
    bool has_requests, has_writes;
    enum blockdev_admission admitted;
};

static bool survey_step(void *argument)
{
    struct admission *admission = argument;
    struct blockdev_queue *queue = admission->queue;
    const struct blockdev_slot *slot;
    if (queue->requests->ring.problem != NULL)
        return true;
    TAILQ_CONCAT(&queue->surveyed, &queue->held, link);
    TAILQ_FOREACH (slot, &queue->surveyed, link)
        admission->has_writes |= is_write(slot);
    admission->has_requests = !TAILQ_EMPTY(&queue->surveyed);
    return true;
}

static bool admit_step(void *argument)
{
    const struct admission *admission = argument;
    struct blockdev_queue *queue = admission->queue;
    if (admission->admitted != BLOCKDEV_ADMIT_NONE) {
        bool is_all = admission->admitted == BLOCKDEV_ADMIT_ALL_READS;
        queue->lasting = is_all ? BLOCKDEV_ADMIT_ALL_READS : BLOCKDEV_ADMIT_UNLOCKED_READS;
        check_readers(queue, !is_all);
    }
    for (struct blockdev_slot *slot; (slot = pop(&queue->surveyed)) != NULL;) {
        if (is_covered(admission->admitted, slot->block.kind, &slot->origin))
            TAILQ_INSERT_TAIL(&queue->ready, slot, link);
        else
            finish(slot, -EIO);
    }
    export_lane_activate(queue->requests->lane, &queue->requests->source);
    return true;
}

bool blockdev_queue_survey(struct blockdev_queue *queue, bool *has_writes)
{
    struct admission admission = {.queue = queue};
    export_lane_call(queue->requests->lane, survey_step, &admission);
    *has_writes = admission.has_writes;
    return admission.has_requests;
}

void blockdev_queue_admit(struct blockdev_queue *queue, enum blockdev_admission admitted)
{
    struct admission admission = {.queue = queue, .admitted = admitted};
    export_lane_call(queue->requests->lane, admit_step, &admission);
}

// --- writes without space (rule 97) --------------------------------------------------------------

static void on_sender_unknown(struct export_request *request)
{
    eventfd_write(blockdev_slot_of(request)->queue->attention, 1);
}

struct space_review {
    struct blockdev_queue *queue;
    bool has_writes, may_be_cached;
};

// Those that the core is trying just now are left for their next wait.
static bool survey_space_step(void *argument)
{
    struct space_review *review = argument;
    const struct export_request *request;
    TAILQ_FOREACH (request, &review->queue->requests->waiting, waiting) {
        bool is_unknown = atomic_load(&request->sender) == EXPORT_SENDER_UNKNOWN;
        blockdev_slot_of(request)->is_surveyed = is_unknown;
        review->has_writes |= is_unknown;
    }
    return true;
}

static bool judge_space_step(void *argument)
{
    const struct space_review *review = argument;
    struct export_queue *requests = review->queue->requests;
    struct export_request *request;
    TAILQ_FOREACH (request, &requests->waiting, waiting) {
        if (blockdev_slot_of(request)->is_surveyed)
            atomic_store(&request->sender,
                         review->may_be_cached ? EXPORT_SENDER_CACHE : EXPORT_SENDER_PROGRAM);
    }
    export_space_try_now(requests);
    return true;
}

bool blockdev_queue_survey_space(struct blockdev_queue *queue)
{
    struct space_review review = {.queue = queue};
    export_lane_call(queue->requests->lane, survey_space_step, &review);
    return review.has_writes;
}

void blockdev_queue_judge_space(struct blockdev_queue *queue, bool may_be_cached)
{
    struct space_review review = {.queue = queue, .may_be_cached = may_be_cached};
    export_lane_call(queue->requests->lane, judge_space_step, &review);
}

// --- life ----------------------------------------------------------------------------------------

void blockdev_queue_init(struct blockdev_queue *queue, const struct blockdev_transport *transport,
                         struct export_queue *requests, int attention)
{
    queue->front = (struct export_front){transport->submit,
                                         transport->retry,
                                         load,
                                         answer,
                                         on_sender_unknown,
                                         transport->transfer_bytes_max};
    queue->transport = transport;
    queue->requests = requests;
    queue->attention = attention;
    TAILQ_INIT(&queue->held);
    TAILQ_INIT(&queue->surveyed);
    TAILQ_INIT(&queue->ready);
    for (unsigned tag = 0; tag < BLOCKDEV_QUEUE_DEPTH; tag++)
        queue->slots[tag].queue = queue;
    export_queue_attach(requests, &queue->front, serve, BLOCKDEV_QUEUE_DEPTH);
}

static bool stop_step(void *argument)
{
    struct blockdev_queue *queue = argument;
    struct export_queue *requests = queue->requests;
    if (!close_step(queue))
        return false;
    queue->transport->stop(queue);
    export_queue_detach(requests);
    return true;
}

void blockdev_queue_stop(struct blockdev_queue *queue)
{
    export_lane_call(queue->requests->lane, stop_step, queue);
}
