// SPDX-License-Identifier: Apache-2.0
#include "fs/export/ublk/ublk_queue.h"

#include <errno.h>
#include <stdlib.h>
#include <sys/eventfd.h>
#include <sys/mman.h>
#include <unistd.h>

#include "base/memory.h"
#include "fs/export/queue/export_queue_private.h"
#include "fs/export/ublk/ublk_abi.h"
#include "fs/export/ublk/ublk_control.h"
#include "fs/export/ublk/ublk_ring.h"
#include "fs/lanes/io_buffers.h"
#include "fs/volume/gate.h"

enum { TURN_REQUESTS = 32, TURN_BYTES = 2 << 20 };
// The block layer refuses RWF_NOWAIT for a transfer that it would have to split for the LUN.
enum { TRANSFER_BYTES_MAX = 256 << 10 };
enum { DESCRIPTIONS_BYTES = UBLK_QUEUE_DEPTH * sizeof(struct ublk_request) };

// One tag of the device.
struct slot {
    struct ublk_fetch fetch; // first
    struct ublk_queue *queue;
    TAILQ_ENTRY(slot) link;
    struct virtio_block_request block;
    struct iovec vector;
    void *buffer;       // NULL: the data is only in the kernel's pages
    bool is_registered; // these pages are a buffer of the ring
    bool is_retried;    // io_uring did not take it
};

TAILQ_HEAD(slots, slot);

struct ublk_queue {
    struct export_front front; // first
    struct ublk_ring_member member;
    struct export_queue *requests; // NULL once it is stopped
    struct ublk_ring *ring;
    int device, attention;
    struct ublk_request *descriptions; // the kernel's, read-only
    bool registers_pages;
    bool avoids_ring; // the LUN does not support RWF_NOWAIT
    bool is_open, is_failing;
    unsigned fetch_count; // commands that the kernel has not completed
    struct slots held, surveyed, ready;
    struct slot slots[UBLK_QUEUE_DEPTH];
};

static struct ublk_queue *queue_of(const struct export_queue *requests)
{
    return (struct ublk_queue *)requests->front;
}

static struct slot *slot_of(const struct export_request *request)
{
    return &queue_of(request->queue)->slots[request->chain.head];
}

static uint16_t tag_of(const struct slot *slot)
{
    return (uint16_t)(slot - slot->queue->slots);
}

static unsigned buffer_index(const struct slot *slot)
{
    unsigned first = slot->queue->member.first_buffer;
    return first == UBLK_NO_BUFFER ? first : first + tag_of(slot);
}

static bool has_data(const struct slot *slot)
{
    return slot->block.kind == VIRTIO_BLOCK_READ || slot->block.kind == VIRTIO_BLOCK_WRITE;
}

static bool is_write(const struct slot *slot)
{
    return slot->block.kind != VIRTIO_BLOCK_READ && slot->block.kind != VIRTIO_BLOCK_FLUSH;
}

static struct slot *pop(struct slots *list)
{
    struct slot *slot = TAILQ_FIRST(list);
    if (slot != NULL)
        TAILQ_REMOVE(list, slot, link);
    return slot;
}

// --- data ----------------------------------------------------------------------------------------

static int copy_data(const struct slot *slot)
{
    size_t length = slot->block.length;
    off_t offset = ublk_data_offset(tag_of(slot));
    ssize_t copied = is_write(slot) ? pread(slot->queue->device, slot->buffer, length, offset)
                                    : pwrite(slot->queue->device, slot->buffer, length, offset);
    return copied == (ssize_t)length ? 0 : -EIO;
}

static void drop_buffer(struct slot *slot)
{
    if (slot->buffer != NULL)
        io_buffers_give(slot->queue->requests->disk->buffers, slot->buffer, slot->block.length);
    slot->buffer = NULL;
}

static int load(struct export_request *request)
{
    struct slot *slot = slot_of(request);
    if (slot->buffer != NULL || !has_data(slot))
        return 0;
    slot->buffer = io_buffers_take(request->disk->buffers, slot->block.length);
    if (slot->buffer == NULL)
        return -ENOMEM;
    slot->vector.iov_base = slot->buffer;
    return is_write(slot) ? copy_data(slot) : 0;
}

static void submit(struct export_request *request, struct export_transfer *transfer)
{
    const struct slot *slot = slot_of(request);
    if (slot->is_retried)
        export_lane_submit(request->queue->lane, transfer);
    else
        ublk_ring_transfer(slot->queue->ring, transfer,
                           slot->buffer == NULL ? buffer_index(slot) : UBLK_NO_BUFFER,
                           slot->vector.iov_base);
}

// A transfer that must not wait may also be cut short, which arrives here as EIO. The request
// begins again, so the lease is checked again.
static bool retry(struct export_request *request, int error)
{
    struct slot *slot = slot_of(request);
    if (slot->is_retried || (error != -EAGAIN && error != -EOPNOTSUPP && error != -EINVAL &&
                             error != -EINTR && error != -EIO))
        return false;
    slot->queue->avoids_ring |= error == -EOPNOTSUPP;
    slot->is_retried = true;
    export_request_put_back(request);
    TAILQ_INSERT_HEAD(&slot->queue->ready, slot, link);
    export_lane_activate(request->queue->lane, &request->queue->source);
    return true;
}

// --- answers -------------------------------------------------------------------------------------

static void fetch(struct slot *slot, unsigned command, int result)
{
    struct ublk_queue *queue = slot->queue;
    const struct ublk_answer answer = {.tag = tag_of(slot), .result = result};
    uint64_t address = queue->registers_pages ? buffer_index(slot) | UBLK_BUFFER_FALLBACK : 0;
    queue->fetch_count++;
    ublk_ring_command(queue->ring, queue->device, command, &answer, address, &slot->fetch);
}

// A node that has lost the volume answers nothing: the kernel gives the request to the next worker
// (rule 36).
static void finish(struct slot *slot, int error)
{
    struct ublk_queue *queue = slot->queue;
    struct export_queue *requests = queue->requests;
    if (error != 0 && gate_has_ended(requests->disk->volume->gate))
        export_queue_break(requests, "this node has lost access to the volume");
    if (error == 0 && slot->block.kind == VIRTIO_BLOCK_READ && slot->buffer != NULL)
        error = copy_data(slot);
    drop_buffer(slot);
    if (requests->ring.problem != NULL && !queue->is_failing)
        TAILQ_INSERT_TAIL(&queue->held, slot, link);
    else
        fetch(slot, UBLK_COMMIT_AND_FETCH,
              error == 0 && has_data(slot) ? (int)slot->block.length : error);
}

static void answer(struct export_request *request, int error)
{
    finish(slot_of(request), error);
}

// --- requests ------------------------------------------------------------------------------------

static enum virtio_block_kind kind_of(uint32_t operation)
{
    switch (operation) {
    case UBLK_OPERATION_READ:
        return VIRTIO_BLOCK_READ;
    case UBLK_OPERATION_WRITE:
        return VIRTIO_BLOCK_WRITE;
    case UBLK_OPERATION_FLUSH:
        return VIRTIO_BLOCK_FLUSH;
    case UBLK_OPERATION_DISCARD:
        return VIRTIO_BLOCK_DISCARD;
    case UBLK_OPERATION_ZERO:
        return VIRTIO_BLOCK_ZERO;
    default:
        return VIRTIO_BLOCK_ANSWERED;
    }
}

static void decode(struct slot *slot)
{
    const struct ublk_request *description = &slot->queue->descriptions[tag_of(slot)];
    uint32_t flags = description->operation_and_flags;
    slot->block = (struct virtio_block_request){.kind = kind_of(flags & UBLK_OPERATION_MASK),
                                                .may_unmap = (flags & UBLK_REQUEST_NO_UNMAP) == 0,
                                                .vectors = &slot->vector,
                                                .vector_count = 1};
    if (slot->block.kind != VIRTIO_BLOCK_FLUSH) {
        slot->block.offset = description->first_sector << UBLK_SECTOR_SHIFT;
        slot->block.length = (uint64_t)description->sectors << UBLK_SECTOR_SHIFT;
    }
    slot->is_registered = slot->queue->registers_pages && (flags & UBLK_REQUEST_UNREGISTERED) == 0;
    slot->is_retried = false;
}

// The file may have been truncated while the export was in standby.
static bool is_valid(const struct slot *slot)
{
    const struct virtio_block_disk *disk = &slot->queue->requests->disk->block;
    return slot->block.kind != VIRTIO_BLOCK_ANSWERED && !(disk->is_read_only && is_write(slot)) &&
           slot->block.offset + slot->block.length <=
               __atomic_load_n(&disk->size_bytes, __ATOMIC_RELAXED);
}

// Without a buffer the vector is never dereferenced: any aligned address serves as its base.
static void begin(struct slot *slot)
{
    struct ublk_queue *queue = slot->queue;
    if (queue->is_failing || !is_valid(slot)) {
        finish(slot, -EIO);
        return;
    }
    struct export_request *request = export_queue_take_request(queue->requests, UBLK_QUEUE_DEPTH);
    request->chain.head = tag_of(slot);
    request->block = slot->block;
    request->result = 0;
    slot->is_retried |= queue->avoids_ring;
    slot->vector = (struct iovec){slot->buffer != NULL ? slot->buffer : queue->descriptions,
                                  slot->block.length};
    int result = slot->is_registered && !slot->is_retried ? 0 : load(request);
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
    struct ublk_queue *queue = queue_of(requests);
    struct export_limit *limit = &requests->disk->limit;
    uint64_t bytes = 0, now_ns = export_lane_now_ns(requests->lane);
    for (unsigned i = 0; !TAILQ_EMPTY(&queue->ready); i++) {
        struct slot *slot = TAILQ_FIRST(&queue->ready);
        if (i == TURN_REQUESTS || bytes >= TURN_BYTES ||
            !export_lane_has_room(requests->lane, EXPORT_PIECES_MAX))
            return EXPORT_AGAIN;
        bool is_charged = !slot->is_retried && !queue->is_failing;
        if (is_charged && export_limit_next_ns(limit) > now_ns) {
            export_lane_rest(requests->lane, source, export_limit_next_ns(limit));
            break;
        }
        bool is_paced = is_charged && share_pace_is_on(&requests->disk->pace);
        if (is_paced && !export_queue_await_turn(requests))
            break;
        uint64_t length = has_data(slot) ? slot->block.length : 0;
        if (is_charged)
            export_limit_charge(limit, now_ns, length);
        if (is_paced)
            share_pace_start(&requests->disk->pace, &requests->meter, length);
        bytes += length;
        begin(pop(&queue->ready));
    }
    return EXPORT_IDLE;
}

static void free_queue(struct ublk_ring_member *member)
{
    free((char *)member - offsetof(struct ublk_queue, member));
}

// A command fails when the device is stopped.
static void on_fetched(struct ublk_fetch *fetched, int result)
{
    struct slot *slot = (struct slot *)fetched;
    struct ublk_queue *queue = slot->queue;
    struct export_queue *requests = queue->requests;
    queue->fetch_count--;
    if (requests == NULL && result < 0 && queue->fetch_count == 0) {
        ublk_ring_leave(queue->ring, &queue->member);
        free(queue);
        return;
    }
    if (requests == NULL || result < 0)
        return;
    decode(slot);
    if (queue->is_failing || (queue->is_open && requests->ring.problem == NULL)) {
        TAILQ_INSERT_TAIL(&queue->ready, slot, link);
        export_lane_activate(requests->lane, &requests->source);
    } else {
        TAILQ_INSERT_TAIL(&queue->held, slot, link);
        eventfd_write(queue->attention, 1);
    }
}

// --- admission -----------------------------------------------------------------------------------

static bool open_step(void *argument)
{
    struct ublk_queue *queue = argument;
    queue->is_open = true;
    if (queue->requests->ring.problem != NULL && !queue->is_failing)
        return true;
    TAILQ_CONCAT(&queue->ready, &queue->surveyed, link);
    TAILQ_CONCAT(&queue->ready, &queue->held, link);
    export_lane_activate(queue->requests->lane, &queue->requests->source);
    return true;
}

static bool close_step(void *argument)
{
    struct ublk_queue *queue = argument;
    struct export_queue *requests = queue->requests;
    struct export_request *request;
    queue->is_open = false;
    while ((request = TAILQ_FIRST(&requests->waiting)) != NULL) {
        struct slot *slot = slot_of(request);
        TAILQ_REMOVE(&requests->waiting, request, waiting);
        export_request_put_back(request);
        TAILQ_INSERT_TAIL(&queue->ready, slot, link);
    }
    for (struct slot *slot; (slot = pop(&queue->ready)) != NULL;) {
        drop_buffer(slot);
        TAILQ_INSERT_TAIL(&queue->held, slot, link);
    }
    if (requests->in_flight > 0)
        return false;
    export_lane_forget(requests->lane, &requests->source);
    export_lane_forget(requests->lane, &requests->space_source);
    if (!TAILQ_EMPTY(&queue->held))
        eventfd_write(queue->attention, 1);
    return true;
}

static bool fail_step(void *argument)
{
    struct ublk_queue *queue = argument;
    queue->is_failing = true;
    return close_step(queue) && open_step(queue);
}

void ublk_queue_open(struct ublk_queue *queue)
{
    export_lane_call(queue->requests->lane, open_step, queue);
}

void ublk_queue_close(struct ublk_queue *queue)
{
    export_lane_call(queue->requests->lane, close_step, queue);
}

void ublk_queue_fail_all(struct ublk_queue *queue)
{
    export_lane_call(queue->requests->lane, fail_step, queue);
}

struct admission {
    struct ublk_queue *queue;
    bool has_requests, has_writes, serves_reads;
};

static bool survey_step(void *argument)
{
    struct admission *admission = argument;
    struct ublk_queue *queue = admission->queue;
    const struct slot *slot;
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
    struct ublk_queue *queue = admission->queue;
    for (struct slot *slot; (slot = pop(&queue->surveyed)) != NULL;) {
        if (admission->serves_reads && !is_write(slot))
            TAILQ_INSERT_TAIL(&queue->ready, slot, link);
        else
            finish(slot, -EIO);
    }
    export_lane_activate(queue->requests->lane, &queue->requests->source);
    return true;
}

bool ublk_queue_survey(struct ublk_queue *queue, bool *has_writes)
{
    struct admission admission = {.queue = queue};
    export_lane_call(queue->requests->lane, survey_step, &admission);
    *has_writes = admission.has_writes;
    return admission.has_requests;
}

void ublk_queue_admit(struct ublk_queue *queue, bool serves_reads)
{
    struct admission admission = {.queue = queue, .serves_reads = serves_reads};
    export_lane_call(queue->requests->lane, admit_step, &admission);
}

// --- life ----------------------------------------------------------------------------------------

struct ring_search {
    const struct ublk_queue_config *config;
    struct ublk_ring *ring;
    int result;
};

static bool find_ring_step(void *argument)
{
    struct ring_search *search = argument;
    struct export_lane *lane = search->config->requests->lane;
    if (ublk_ring_of(lane) == NULL)
        search->result = ublk_ring_adopt(lane, search->config->spare);
    search->ring = ublk_ring_of(lane);
    return true;
}

// In one system call: Linux 6.12 cannot recover a device whose server died between two fetches.
static bool start_step(void *argument)
{
    struct ublk_queue *queue = argument;
    ublk_ring_join(queue->ring, &queue->member, queue->registers_pages);
    ublk_ring_submit(queue->ring);
    for (unsigned tag = 0; tag < UBLK_QUEUE_DEPTH; tag++) {
        queue->slots[tag] = (struct slot){.fetch.complete = on_fetched, .queue = queue};
        fetch(&queue->slots[tag], UBLK_FETCH, 0);
    }
    ublk_ring_submit(queue->ring);
    return true;
}

int ublk_queue_start(const struct ublk_queue_config *config, struct ublk_queue **out)
{
    struct ring_search search = {.config = config};
    export_lane_call(config->requests->lane, find_ring_step, &search);
    int result = search.result;
    void *descriptions =
        result == 0 ? mmap(NULL, DESCRIPTIONS_BYTES, PROT_READ, MAP_SHARED, config->device, 0)
                    : MAP_FAILED;
    if (descriptions == MAP_FAILED) {
        result = result != 0 ? result : -errno;
        close(config->device);
        return result;
    }
    struct ublk_queue *queue = memory_new(sizeof(*queue));
    queue->front = (struct export_front){submit, retry, load, answer, TRANSFER_BYTES_MAX};
    queue->member.free = free_queue;
    queue->requests = config->requests;
    queue->ring = search.ring;
    queue->device = config->device;
    queue->attention = config->attention;
    queue->descriptions = descriptions;
    queue->registers_pages = (config->features & UBLK_FEATURE_AUTO_BUFFER) != 0;
    TAILQ_INIT(&queue->held);
    TAILQ_INIT(&queue->surveyed);
    TAILQ_INIT(&queue->ready);
    export_queue_attach(queue->requests, &queue->front, serve, UBLK_QUEUE_DEPTH);
    export_lane_call(queue->requests->lane, start_step, queue);
    *out = queue;
    return 0;
}

// If the device stays, so do its commands and buffers, and the queue's memory lasts with the ring.
static bool stop_step(void *argument)
{
    struct ublk_queue *queue = argument;
    if (!close_step(queue))
        return false;
    ublk_ring_submit(queue->ring);
    munmap(queue->descriptions, DESCRIPTIONS_BYTES);
    close(queue->device);
    export_queue_detach(queue->requests);
    queue->requests = NULL;
    if (queue->fetch_count == 0 && queue->is_failing) {
        ublk_ring_leave(queue->ring, &queue->member);
        free(queue);
    }
    return true;
}

void ublk_queue_stop(struct ublk_queue *queue)
{
    export_lane_call(queue->requests->lane, stop_step, queue);
}
