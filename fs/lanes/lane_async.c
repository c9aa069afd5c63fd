// SPDX-License-Identifier: Apache-2.0
#include "fs/lanes/lane_async.h"

#include <errno.h>
#include <pthread.h>
#include <stdlib.h>
#include <sys/mman.h>

#include "base/block/io_meter.h"
#include "base/block/lun_map.h"
#include "base/check.h"
#include "base/memory.h"
#include "fs/lanes/pass.h"

enum { EVENTS_MAX = 64, STALL_NS = 10000000 };

static const size_t buffers_bytes = (size_t)LANE_ASYNC_DEPTH * LANE_ASYNC_BYTES_MAX;

struct lane_async {
    const struct lane_volume *volume;
    struct lane_async_owner owner;
    io_context_t context;
    pthread_t thread;
    uint8_t *buffers;
    struct lane_counters counters;
    struct lun_meter *meter; // the engine's thread's
    struct lane_transfer transfers[LANE_ASYNC_DEPTH];

    pthread_mutex_t mutex; // guards what follows
    pthread_cond_t has_work;
    struct lane_transfer *first_free; // last in, first out: unused buffers take no memory
    uint32_t used_count;
    bool is_stopping;
};

static struct lane_transfer *take_transfer(struct lane_async *engine)
{
    pthread_mutex_lock(&engine->mutex);
    struct lane_transfer *transfer = engine->first_free;
    if (transfer != NULL) {
        engine->first_free = transfer->next_free;
        if (engine->used_count++ == 0)
            pthread_cond_signal(&engine->has_work);
    }
    pthread_mutex_unlock(&engine->mutex);
    return transfer;
}

static void give_transfer(struct lane_async *engine, struct lane_transfer *transfer)
{
    lane_wait_end(&transfer->wait);
    pthread_mutex_lock(&engine->mutex);
    transfer->next_free = engine->first_free;
    engine->first_free = transfer;
    engine->used_count--;
    pthread_mutex_unlock(&engine->mutex);
}

// --- submitting ----------------------------------------------------------------------------------

// Inside the pass. False: the range is not one piece of one LUN.
static bool locate(const struct lane_async *engine, struct lane_transfer *transfer)
{
    const struct lane_range *range = &transfer->range;
    uint64_t run, on_lun;
    if (!pass_translate(range->pass, range->is_write, range->offset, &transfer->volume_offset,
                        &run))
        return false;
    int descriptor = lun_map_find(engine->volume->luns, transfer->volume_offset, &on_lun, &run);
    if (descriptor < 0 || run < range->length)
        return false;
    if (range->is_write)
        io_prep_pwrite(&transfer->iocb, descriptor, transfer->data, range->length, (off_t)on_lun);
    else
        io_prep_pread(&transfer->iocb, descriptor, transfer->data, range->length, (off_t)on_lun);
    return true;
}

struct lane_transfer *lane_async_begin(struct lane_async *engine, const struct lane_range *range)
{
    if (range->length == 0 || range->length > LANE_ASYNC_BYTES_MAX ||
        ((range->offset | range->length) & (engine->volume->sector_bytes - 1)) != 0)
        return NULL;
    struct lane_transfer *transfer = take_transfer(engine);
    if (transfer == NULL)
        return NULL;
    transfer->range = *range;
    if (lane_enter(engine->volume, range->pass, range->is_write ? PASS_WRITE : PASS_READ)) {
        if (locate(engine, transfer))
            return transfer;
        pass_leave(range->pass);
    }
    give_transfer(engine, transfer);
    return NULL;
}

// The flag orders the caller's stores before the engine's loads also for a race detector, which
// does not see the kernel's part.
bool lane_async_submit(struct lane_async *engine, struct lane_transfer *transfer)
{
    struct iocb *iocb = &transfer->iocb;
    iocb->data = transfer;
    atomic_store_explicit(&transfer->is_submitted, true, memory_order_release);
    return io_submit(engine->context, 1, &iocb) == 1;
}

void lane_async_cancel(struct lane_async *engine, struct lane_transfer *transfer)
{
    pass_leave(transfer->range.pass);
    give_transfer(engine, transfer);
}

// --- the engine's thread -------------------------------------------------------------------------

static void count(_Atomic uint64_t *counter, uint64_t more)
{
    atomic_fetch_add_explicit(counter, more, memory_order_relaxed);
}

// Inside the pass. False: the core must repeat the transfer, as it must a short one.
static bool account(struct lane_async *engine, const struct lane_transfer *transfer, long result)
{
    const struct lane_range *range = &transfer->range;
    struct lane_counters *counters = &engine->counters;
    int error = result < 0 ? (int)result : 0;
    if (range->is_write)
        lane_note_written(engine->volume->writes, transfer->volume_offset, range->length);
    if (lane_must_repeat(engine->volume, range->is_write, error) ||
        (error == 0 && (size_t)result != range->length)) {
        count(&counters->forwarded, 1);
        return false;
    }
    if (range->is_write)
        lane_note_write(range->pass);
    else if (range->is_access)
        lane_note_read(range->pass);
    count(range->is_write ? &counters->writes : &counters->reads, 1);
    if (error == 0) {
        count(range->is_write ? &counters->written_bytes : &counters->read_bytes, range->length);
    } else {
        count(&counters->errors, 1);
        engine->volume->failed(engine->volume->context, error);
    }
    return true;
}

static void complete(struct lane_async *engine, struct lane_transfer *transfer, long result,
                     uint64_t now_ns)
{
    CHECK(atomic_exchange_explicit(&transfer->is_submitted, false, memory_order_acquire));
    if (lun_meter_is_on(engine->meter))
        lun_meter_record(engine->meter, transfer->iocb.aio_fildes,
                         transfer->range.is_write ? IO_WRITE : IO_READ, transfer->range.length,
                         now_ns - lane_wait_began_ns(&transfer->wait), result);
    bool is_served = account(engine, transfer, result);
    pass_leave(transfer->range.pass);
    engine->owner.finish(engine->owner.context, transfer, is_served, result);
    give_transfer(engine, transfer);
}

// After a wait that brought nothing. An engine without transfers sleeps here, so an idle mount has
// no timer. False: it is to stop.
static bool wait_for_work(struct lane_async *engine)
{
    pthread_mutex_lock(&engine->mutex);
    bool is_stalled = engine->used_count > 0;
    while (engine->used_count == 0 && !engine->is_stopping)
        pthread_cond_wait(&engine->has_work, &engine->mutex);
    bool has_work = engine->used_count > 0;
    pthread_mutex_unlock(&engine->mutex);
    if (is_stalled)
        engine->owner.stalled(engine->owner.context);
    return has_work;
}

static void *engine_body(void *argument)
{
    struct lane_async *engine = argument;
    struct io_event events[EVENTS_MAX];
    pthread_setname_np(pthread_self(), "lunfs-aio");
    for (;;) {
        struct timespec timeout = {.tv_nsec = STALL_NS};
        int event_count = io_getevents(engine->context, 1, EVENTS_MAX, events, &timeout);
        CHECK(event_count >= 0 || event_count == -EINTR);
        uint64_t now_ns = lun_meter_is_on(engine->meter) ? io_meter_now_ns() : 0;
        for (int i = 0; i < event_count; i++)
            complete(engine, events[i].data, (long)events[i].res, now_ns);
        if (event_count == 0 && !wait_for_work(engine))
            return NULL;
    }
}

// --- start and end -------------------------------------------------------------------------------

static int start(struct lane_async *engine)
{
    void *buffers =
        mmap(NULL, buffers_bytes, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
    if (buffers == MAP_FAILED)
        return -errno;
    engine->buffers = buffers;
    if (madvise(buffers, buffers_bytes, MADV_DONTFORK) != 0) // rule 17
        return -errno;
    madvise(buffers, buffers_bytes, MADV_NOHUGEPAGE); // most transfers use one page of their buffer
    for (uint32_t i = LANE_ASYNC_DEPTH; i-- > 0;) {
        struct lane_transfer *transfer = &engine->transfers[i];
        transfer->number = i;
        transfer->data = engine->buffers + (size_t)i * LANE_ASYNC_BYTES_MAX;
        transfer->next_free = engine->first_free;
        engine->first_free = transfer;
    }
    int result = io_setup(LANE_ASYNC_DEPTH, &engine->context);
    return result != 0 ? result : -pthread_create(&engine->thread, NULL, engine_body, engine);
}

int lane_async_new(const struct lane_volume *volume, struct lane_async_owner owner,
                   struct lane_async **out)
{
    struct lane_async *engine = memory_new(sizeof(*engine));
    engine->volume = volume;
    engine->owner = owner;
    engine->meter = lun_meter_new(volume->luns);
    pthread_mutex_init(&engine->mutex, NULL);
    pthread_cond_init(&engine->has_work, NULL);
    int result = start(engine);
    if (result == 0)
        *out = engine;
    else
        lane_async_free(engine);
    return result;
}

void lane_async_stop(struct lane_async *engine)
{
    pthread_mutex_lock(&engine->mutex);
    engine->is_stopping = true;
    pthread_cond_signal(&engine->has_work);
    pthread_mutex_unlock(&engine->mutex);
    pthread_join(engine->thread, NULL);
}

void lane_async_free(struct lane_async *engine)
{
    if (engine->context != NULL)
        io_destroy(engine->context);
    if (engine->buffers != NULL)
        munmap(engine->buffers, buffers_bytes);
    pthread_cond_destroy(&engine->has_work);
    pthread_mutex_destroy(&engine->mutex);
    free(engine);
}

const struct lane_counters *lane_async_counters(const struct lane_async *engine)
{
    return &engine->counters;
}

struct lane_wait *lane_async_wait(struct lane_async *engine, uint32_t number)
{
    return &engine->transfers[number].wait;
}
