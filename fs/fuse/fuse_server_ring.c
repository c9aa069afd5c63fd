// SPDX-License-Identifier: Apache-2.0
#include "fs/fuse/fuse_server_ring.h"

#include <errno.h>
#include <pthread.h>
#include <stdlib.h>
#include <time.h>
#include <unistd.h>

#include "base/block/io_meter.h"
#include "base/check.h"
#include "base/memory.h"
#include "fs/fuse/fuse_server_request.h"
#include "fs/fuse/lane_fuse_ring.h"
#include "fs/fuse/ring/ring_queue.h"
#include "fs/fuse/ring/ring_setup.h"

enum {
    AWAITED_BUCKETS = 4096,
    BUFFER_BYTES = RING_PAYLOAD_BYTES + 2 * LANE_ALIGNMENT,
    // The data of a WRITE then begins on a page.
    REQUEST_OFFSET = LANE_ALIGNMENT - sizeof(struct fuse_in_header) - sizeof(struct fuse_write_in),
};

_Static_assert((int)LANE_TRANSFER_BYTES_MAX == (int)RING_PAYLOAD_BYTES, "the size of a buffer");

static const uint64_t no_job = UINT64_MAX;

// A thread that passes requests to libfuse: a queue's, or an I/O thread, which may block.
struct dispatcher {
    struct fuse_reader reader;
    struct fuse_ring *ring;
    uint8_t *buffer;
    struct ring_queue *queue;      // NULL for an I/O thread
    struct lane_counters counters; // of the queue's zero-copy transfers
    struct lun_meter *meter;       // likewise; made for the first one
    uint64_t job_barrier;          // of the I/O thread's request, under jobs_mutex
};

struct fuse_ring {
    struct fuse_server *server;
    struct dispatcher *queues, *lanes;
    uint32_t queue_count, lane_count; // that were started

    pthread_mutex_t awaited_mutex;
    LIST_HEAD(, ring_entry) awaited[AWAITED_BUCKETS]; // libfuse has them

    pthread_mutex_t jobs_mutex; // guards what follows
    pthread_cond_t has_jobs;
    TAILQ_HEAD(, ring_entry) jobs; // wait for an I/O thread
    uint64_t barrier;
    bool is_stopping;
};

// --- through libfuse -----------------------------------------------------------------------------

// The kernel counts in steps of two.
static uint32_t bucket_of(uint64_t unique)
{
    return (uint32_t)(unique / 2 % AWAITED_BUCKETS);
}

static void dispatch(struct dispatcher *dispatcher, struct ring_entry *entry)
{
    struct fuse_ring *ring = dispatcher->ring;
    struct fuse_in_header *request = (void *)(dispatcher->buffer + REQUEST_OFFSET);
    ring_entry_assemble(entry, request);
    entry->unique = request->unique;
    pthread_mutex_lock(&ring->awaited_mutex);
    LIST_INSERT_HEAD(&ring->awaited[bucket_of(entry->unique)], entry, awaited);
    pthread_mutex_unlock(&ring->awaited_mutex);
    pthread_setspecific(ring->server->reader_key, &dispatcher->reader);
    fuse_server_dispatch(&dispatcher->reader, request, request->len);
}

ssize_t fuse_ring_answer(struct fuse_ring *ring, const struct iovec *parts, int count)
{
    const struct fuse_out_header *header = parts[0].iov_base;
    struct ring_entry *entry;
    pthread_mutex_lock(&ring->awaited_mutex);
    LIST_FOREACH (entry, &ring->awaited[bucket_of(header->unique)], awaited) {
        if (entry->unique == header->unique) {
            LIST_REMOVE(entry, awaited);
            break;
        }
    }
    pthread_mutex_unlock(&ring->awaited_mutex);
    if (entry == NULL)
        return 0;
    ring_entry_answer(entry, header->error, parts + 1, count - 1);
    return header->len;
}

// --- I/O threads ---------------------------------------------------------------------------------

// NULL: the thread is to end.
static struct ring_entry *take_job(struct dispatcher *lane)
{
    struct fuse_ring *ring = lane->ring;
    pthread_mutex_lock(&ring->jobs_mutex);
    lane->job_barrier = no_job;
    while (TAILQ_EMPTY(&ring->jobs) && !ring->is_stopping)
        pthread_cond_wait(&ring->has_jobs, &ring->jobs_mutex);
    struct ring_entry *entry = TAILQ_FIRST(&ring->jobs);
    if (entry != NULL) {
        TAILQ_REMOVE(&ring->jobs, entry, job);
        lane->job_barrier = entry->barrier;
    }
    pthread_mutex_unlock(&ring->jobs_mutex);
    return entry;
}

static void *lane_body(void *argument)
{
    struct ring_entry *entry;
    while ((entry = take_job(argument)) != NULL)
        dispatch(argument, entry);
    return NULL;
}

// --- a queue's thread ----------------------------------------------------------------------------

static void give_job(struct fuse_ring *ring, struct ring_entry *entry)
{
    if (entry->headers.in.opcode == FUSE_WRITE && ring_entry_is_zero_copy(entry) &&
        !ring_entry_fetch_data(entry))
        return;
    entry->barrier = ring_queue_passed_barrier(entry->queue);
    pthread_mutex_lock(&ring->jobs_mutex);
    TAILQ_INSERT_TAIL(&ring->jobs, entry, job);
    pthread_mutex_unlock(&ring->jobs_mutex);
    pthread_cond_signal(&ring->has_jobs);
}

static void serve(void *context, struct ring_entry *entry)
{
    struct dispatcher *queue = context;
    uint32_t opcode = entry->headers.in.opcode;
    if (opcode != FUSE_READ && opcode != FUSE_WRITE)
        dispatch(queue, entry);
    else if (!ring_entry_is_zero_copy(entry) || !lane_ring_begin(queue->ring->server, entry))
        give_job(queue->ring, entry);
}

static void transferred(void *context, struct ring_entry *entry, int result)
{
    struct dispatcher *queue = context;
    if (queue->meter == NULL)
        queue->meter = lun_meter_new(queue->ring->server->lane_volume.luns);
    if (!lane_ring_end(queue->ring->server, entry, result, &queue->counters, queue->meter))
        give_job(queue->ring, entry);
}

// --- barriers ------------------------------------------------------------------------------------

uint64_t fuse_ring_set_barrier(struct fuse_ring *ring)
{
    pthread_mutex_lock(&ring->jobs_mutex);
    uint64_t barrier = ++ring->barrier;
    for (uint32_t i = 0; i < ring->queue_count; i++)
        ring_queue_set_barrier(ring->queues[i].queue, barrier);
    pthread_mutex_unlock(&ring->jobs_mutex);
    return barrier;
}

static bool queues_have_passed(const struct fuse_ring *ring, uint64_t barrier)
{
    for (uint32_t i = 0; i < ring->queue_count; i++) {
        if (ring_queue_passed_barrier(ring->queues[i].queue) < barrier)
            return false;
    }
    return true;
}

bool fuse_ring_has_passed(struct fuse_ring *ring, uint64_t barrier)
{
    const struct ring_entry *entry;
    bool has_passed = queues_have_passed(ring, barrier);
    pthread_mutex_lock(&ring->jobs_mutex);
    for (uint32_t i = 0; i < ring->lane_count; i++)
        has_passed &= ring->lanes[i].job_barrier >= barrier;
    TAILQ_FOREACH (entry, &ring->jobs, job)
        has_passed &= entry->barrier >= barrier;
    pthread_mutex_unlock(&ring->jobs_mutex);
    return has_passed;
}

void fuse_ring_catch_up(struct fuse_ring *ring)
{
    uint64_t barrier = fuse_ring_set_barrier(ring);
    while (!queues_have_passed(ring, barrier))
        nanosleep(&(struct timespec){.tv_nsec = 50000}, NULL);
}

// --- start and end -------------------------------------------------------------------------------

static struct dispatcher *dispatchers_new(struct fuse_ring *ring, uint32_t count)
{
    struct dispatcher *all = aligned_alloc(_Alignof(struct dispatcher), count * sizeof(*all));
    CHECK(all != NULL);
    for (uint32_t i = 0; i < count; i++) {
        all[i] = (struct dispatcher){.reader = {.server = ring->server},
                                     .ring = ring,
                                     .buffer = aligned_alloc(LANE_ALIGNMENT, BUFFER_BYTES),
                                     .job_barrier = no_job};
        CHECK(all[i].buffer != NULL);
    }
    return all;
}

static void dispatchers_free(struct dispatcher *all, uint32_t count)
{
    for (uint32_t i = 0; i < count; i++) {
        if (all[i].queue != NULL)
            ring_queue_free(all[i].queue);
        free(all[i].buffer);
    }
    free(all);
}

struct fuse_ring *fuse_ring_new(struct fuse_server *server)
{
    struct fuse_ring *ring = memory_new(sizeof(*ring));
    ring->server = server;
    ring->queues = dispatchers_new(ring, server->config.rings->count);
    ring->lanes = dispatchers_new(ring, server->config.lane_count);
    pthread_mutex_init(&ring->awaited_mutex, NULL);
    pthread_mutex_init(&ring->jobs_mutex, NULL);
    pthread_cond_init(&ring->has_jobs, NULL);
    TAILQ_INIT(&ring->jobs);
    server->dialect.more_flags_wanted = RING_INIT_OVER_IO_URING;
    return ring;
}

// The kernel holds all further requests back until each queue has an entry.
static int answer_init(struct fuse_server *server, void *buffer)
{
    const uint32_t needed = RING_INIT_OVER_IO_URING | RING_INIT_HAS_POOLS;
    ssize_t bytes;
    do {
        bytes = read(server->config.descriptor, buffer, BUFFER_BYTES);
    } while (bytes < 0 && errno == EINTR);
    if (bytes < 0)
        return -errno;
    struct fuse_buf request = {
        .mem = buffer, .size = fuse_dialect_translate(&server->dialect, buffer, (size_t)bytes)};
    if ((server->dialect.init_flags_more & needed) != needed)
        return -EOPNOTSUPP;
    fuse_session_process_buf(server->session, &request);
    return 0;
}

static int start_queues(struct fuse_ring *ring)
{
    const struct fuse_server_config *config = &ring->server->config;
    int result = 0;
    while (result == 0 && ring->queue_count < config->rings->count) {
        uint32_t number = ring->queue_count;
        struct dispatcher *queue = &ring->queues[number];
        result =
            ring_queue_start(&config->rings->queues[number], config->descriptor, (uint16_t)number,
                             (struct ring_owner){serve, transferred, queue}, &queue->queue);
        ring->queue_count += result == 0;
    }
    return result;
}

static int start_lanes(struct fuse_ring *ring)
{
    int result = 0;
    while (result == 0 && ring->lane_count < ring->server->config.lane_count) {
        struct dispatcher *lane = &ring->lanes[ring->lane_count];
        result = -pthread_create(&lane->reader.thread, NULL, lane_body, lane);
        ring->lane_count += result == 0;
    }
    return result;
}

int fuse_ring_start(struct fuse_ring *ring)
{
    const struct fuse_server_config *config = &ring->server->config;
    int result = start_lanes(ring);
    if (result == 0)
        result = answer_init(ring->server, ring->queues[0].buffer);
    if (result == 0)
        result = config->add_queues(config->context);
    return result == 0 ? start_queues(ring) : result;
}

void fuse_ring_stop(struct fuse_ring *ring)
{
    if (ring->is_stopping)
        return;
    for (uint32_t i = 0; i < ring->queue_count; i++)
        ring_queue_stop(ring->queues[i].queue);
    pthread_mutex_lock(&ring->jobs_mutex);
    ring->is_stopping = true;
    pthread_cond_broadcast(&ring->has_jobs);
    pthread_mutex_unlock(&ring->jobs_mutex);
    for (uint32_t i = 0; i < ring->lane_count; i++)
        pthread_join(ring->lanes[i].reader.thread, NULL);
}

void fuse_ring_free(struct fuse_ring *ring)
{
    if (ring == NULL)
        return;
    fuse_ring_stop(ring);
    dispatchers_free(ring->queues, ring->server->config.rings->count);
    dispatchers_free(ring->lanes, ring->server->config.lane_count);
    pthread_cond_destroy(&ring->has_jobs);
    pthread_mutex_destroy(&ring->jobs_mutex);
    pthread_mutex_destroy(&ring->awaited_mutex);
    free(ring);
}

// --- status --------------------------------------------------------------------------------------

void fuse_ring_add_counters(const struct fuse_ring *ring, struct fuse_server_counters *sum)
{
    for (uint32_t i = 0; i < ring->lane_count; i++)
        sum->requests += ring->lanes[i].reader.request_count;
    for (uint32_t i = 0; i < ring->queue_count; i++) {
        const struct dispatcher *queue = &ring->queues[i];
        uint64_t transfers = queue->counters.reads + queue->counters.writes;
        fuse_server_add_lane_counters(&queue->counters, sum);
        sum->requests += queue->reader.request_count + transfers;
        sum->zero_copy_transfers += transfers;
    }
}

void fuse_ring_visit_waits(struct fuse_ring *ring, uint64_t boot_ns, request_wait_visit *visit,
                           void *context)
{
    struct request_wait wait;
    for (uint32_t i = 0; i < ring->queue_count; i++) {
        for (uint32_t index = 0; index < RING_ENTRY_COUNT; index++) {
            struct ring_entry *entry = ring_queue_entry(ring->queues[i].queue, index);
            if (lane_wait_read(&entry->wait, boot_ns, &wait))
                visit(context, &wait);
        }
    }
}
