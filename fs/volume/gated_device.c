// SPDX-License-Identifier: Apache-2.0
#include "fs/volume/gated_device.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/queue.h>

#include "base/block/write_log.h"
#include "base/check.h"
#include "base/memory.h"
#include "fs/volume/io_retry.h"

// The lease can be renewed without anybody telling the device.
static const uint64_t poll_ns = 50000000;

struct gated_request {
    struct block_request inner; // first: its completion finds the rest
    struct gated_device *device;
    struct block_request *outer;
    struct gated_request *next; // free list
    TAILQ_ENTRY(gated_request) held_link;
    struct io_attempts attempts;
    uint64_t retry_at_ns;
    bool has_succeeded; // a read that is held only for the lease
};
TAILQ_HEAD(held_requests, gated_request);

struct gated_device {
    struct block_device device; // first
    struct block_device *inner;
    struct gate *gate;
    enum gated_use use;
    struct environment *environment;
    struct block_request *waiting; // linked through `implementation`, oldest first
    struct block_request **waiting_last;
    struct gated_request *free_requests;
    struct held_requests held; // back from the LUN, and not completed yet
    struct environment_timer poll;
    bool is_polling;
    struct io_retry *retry; // NULL: every error is final
    unsigned in_flight;
    uint64_t flush_count;
    struct write_log *writes;        // NULL: nobody will ask
    void (*shut_out)(void *context); // NULL: nobody wants to know
    void *context;
};

static uint64_t now_ns(const struct gated_device *device)
{
    return environment_boot_ns(device->environment);
}

static void poll_soon(struct gated_device *device)
{
    if (device->is_polling)
        return;
    device->is_polling = true;
    environment_timer_arm(device->environment, &device->poll, now_ns(device) + poll_ns);
}

static void finish(struct gated_request *request, int result)
{
    struct gated_device *device = request->device;
    struct block_request *outer = request->outer;
    request->next = device->free_requests;
    device->free_requests = request;
    if (result == -EBADE && device->shut_out != NULL)
        device->shut_out(device->context);
    outer->complete(outer, result);
}

static bool is_retried(struct gated_request *request, int result)
{
    struct gated_device *device = request->device;
    uint64_t delay_ns;
    if (device->retry == NULL || (result == 0 && request->attempts.first_failed_ns == 0))
        return false;
    if (!io_retry_judge(device->retry, request->outer, &request->attempts, result,
                        !gate_has_ended(device->gate), now_ns(device), &delay_ns))
        return false;
    request->retry_at_ns = now_ns(device) + delay_ns;
    return true;
}

static void completed(struct block_request *inner, int result)
{
    struct gated_request *request = (struct gated_request *)inner;
    struct gated_device *device = request->device;
    bool changes = inner->operation != BLOCK_READ && inner->operation != BLOCK_FLUSH;
    if (changes && device->writes != NULL)
        write_log_note(device->writes, inner->offset, inner->length);
    device->in_flight--;
    result = gate_filter_conflict(device->gate, result);
    request->has_succeeded = result == 0;
    // Without a lease this node may be fenced, and the blocks that it read may be another file's.
    bool is_doubtful = result == 0 && inner->operation == BLOCK_READ &&
                       !gate_has_lease(device->gate, now_ns(device));
    if (!is_retried(request, result) && !is_doubtful) {
        finish(request, result);
    } else if (gate_has_ended(device->gate)) {
        finish(request, -EIO);
    } else {
        TAILQ_INSERT_TAIL(&device->held, request, held_link);
        poll_soon(device);
    }
}

static struct gated_request *request_take(struct gated_device *device)
{
    struct gated_request *request = device->free_requests;
    if (request != NULL) {
        device->free_requests = request->next;
        return request;
    }
    request = memory_new(sizeof(*request));
    request->device = device;
    return request;
}

static void attempt(struct gated_request *request)
{
    struct gated_device *device = request->device;
    const struct block_request *outer = request->outer;
    // A LUN has left while the request was held: the last superblock copy is looked for on any.
    if (outer->operation != BLOCK_FLUSH &&
        outer->offset + outer->length > device->inner->size_bytes) {
        is_retried(request, -EINVAL); // only to end its retries
        finish(request, -EIO);
        return;
    }
    request->inner = (struct block_request){
        .operation = outer->operation,
        .offset = outer->offset,
        .length = outer->length,
        .buffer = outer->buffer,
        .is_fua = outer->is_fua,
        .complete = completed,
    };
    device->in_flight++;
    block_device_submit(device->inner, &request->inner);
}

static void pass_on(struct gated_device *device, struct block_request *outer)
{
    struct gated_request *request = request_take(device);
    request->outer = outer;
    request->attempts = (struct io_attempts){0};
    device->flush_count += outer->operation == BLOCK_FLUSH;
    attempt(request);
}

static bool is_open(struct gated_device *device)
{
    uint64_t now = environment_boot_ns(device->environment);
    return device->use == GATED_RECOVERY ? gate_is_open_to_recovery(device->gate, now)
                                         : gate_is_open(device->gate, now);
}

static void submit(struct block_device *block_device, struct block_request *request)
{
    struct gated_device *device = (struct gated_device *)block_device;
    if (gate_has_ended(device->gate)) {
        request->complete(request, -EIO);
        return;
    }
    if (device->waiting == NULL && is_open(device)) {
        pass_on(device, request);
        return;
    }
    request->implementation = NULL;
    *device->waiting_last = request;
    device->waiting_last = (struct block_request **)&request->implementation;
    poll_soon(device);
}

static void release_held(struct gated_device *device)
{
    struct held_requests held = TAILQ_HEAD_INITIALIZER(held);
    struct gated_request *request;
    TAILQ_CONCAT(&held, &device->held, held_link);
    while ((request = TAILQ_FIRST(&held)) != NULL) {
        TAILQ_REMOVE(&held, request, held_link);
        if (gate_has_ended(device->gate)) {
            if (!request->has_succeeded)
                is_retried(request, -EIO); // only to end its retries
            finish(request, -EIO);
        } else if (request->has_succeeded && gate_has_lease(device->gate, now_ns(device))) {
            finish(request, 0);
        } else if (!request->has_succeeded && now_ns(device) >= request->retry_at_ns &&
                   is_open(device)) {
            attempt(request);
        } else {
            TAILQ_INSERT_TAIL(&device->held, request, held_link);
        }
    }
}

static void poll_fired(struct environment_timer *timer)
{
    struct gated_device *device =
        (struct gated_device *)(void *)((char *)timer - offsetof(struct gated_device, poll));
    device->is_polling = false;
    gated_device_gate_moved(&device->device);
    if (device->waiting != NULL || !TAILQ_EMPTY(&device->held))
        poll_soon(device);
}

void gated_device_gate_moved(struct block_device *block_device)
{
    struct gated_device *device = (struct gated_device *)block_device;
    device->device.has_volatile_cache |= device->inner->has_volatile_cache;
    release_held(device);
    while (device->waiting != NULL) {
        bool has_ended = gate_has_ended(device->gate);
        if (!has_ended && !is_open(device))
            return;
        struct block_request *request = device->waiting;
        device->waiting = request->implementation;
        if (device->waiting == NULL)
            device->waiting_last = &device->waiting;
        if (has_ended)
            request->complete(request, -EIO);
        else
            pass_on(device, request);
    }
}

void gated_device_on_conflict(struct block_device *block_device, void (*shut_out)(void *context),
                              void *context)
{
    struct gated_device *device = (struct gated_device *)block_device;
    device->shut_out = shut_out;
    device->context = context;
}

void gated_device_retry(struct block_device *device, struct io_retry *retry)
{
    ((struct gated_device *)device)->retry = retry;
}

bool gated_device_waits_for_space(const struct block_device *device)
{
    const struct io_retry *retry = ((const struct gated_device *)device)->retry;
    return retry != NULL && retry->full_count > 0;
}

void gated_device_note_writes(struct block_device *device, struct write_log *writes)
{
    ((struct gated_device *)device)->writes = writes;
}

unsigned gated_device_in_flight(const struct block_device *device)
{
    return ((const struct gated_device *)device)->in_flight;
}

static uint64_t measure(struct block_device *block_device)
{
    struct gated_device *device = (struct gated_device *)block_device;
    block_device_measure(device->inner);
    device->device.has_volatile_cache = device->inner->has_volatile_cache; // a LUN may have joined
    device->device.takes_fua = device->inner->takes_fua;
    return device->inner->size_bytes;
}

static void close_gated(struct block_device *block_device)
{
    struct gated_device *device = (struct gated_device *)block_device;
    CHECK(device->waiting == NULL && device->in_flight == 0 && TAILQ_EMPTY(&device->held));
    environment_timer_disarm(device->environment, &device->poll);
    struct gated_request *request;
    while ((request = device->free_requests) != NULL) {
        device->free_requests = request->next;
        free(request);
    }
    free(device);
}

struct block_device *gated_device_new(struct block_device *inner, struct gate *gate,
                                      struct environment *environment, enum gated_use use)
{
    static const struct block_device_operations operations = {
        .submit = submit, .close = close_gated, .measure = measure};
    struct gated_device *device = memory_new(sizeof(*device));
    device->device = *inner;
    device->device.operations = &operations;
    device->inner = inner;
    device->gate = gate;
    device->use = use;
    device->environment = environment;
    device->waiting_last = &device->waiting;
    device->poll.fire = poll_fired;
    TAILQ_INIT(&device->held);
    return &device->device;
}

uint64_t gated_device_flush_count(const struct block_device *device)
{
    bool is_gated = device->operations->submit == submit;
    return is_gated ? ((const struct gated_device *)device)->flush_count : 0;
}
